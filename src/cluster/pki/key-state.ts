/**
 * Stores the cluster's keys on a control-plane node. From the first rotation on, `pki/keys.json` holds them, so that they
 * change atomically. The PEM files are then copies, for other programs.
 */
import { statSync } from "node:fs";
import { tryParseJson } from "#lib/base/validate.ts";
import { readIfExists, removeDurably, writeFileAtomicSync } from "#lib/host/files.ts";
import type { Authorities } from "./authorities.ts";
import { corruptFileError, mustRead, pkiPath, readKeyPair, requireValidFiles } from "./files.ts";
import { keyStateSchema, settledState, trustOf } from "./trust.ts";
import type { KeyState, Trust } from "./trust.ts";

const stateFile = "keys.json";

/** Throws FatalError when a file is missing or corrupt. */
export function readTrust(dataDir: string): Trust {
  const path = pkiPath(dataDir, stateFile);
  const text = readIfExists(path);
  const state = text === undefined ? settledState(readPemFiles(dataDir)) : tryParseJson(keyStateSchema, text);
  if (state === undefined) throw corruptFileError(path);
  return trustOf(state);
}

/** Returns the keys that currently sign certificates. */
export function readAuthorities(dataDir: string): Authorities {
  return readTrust(dataDir).signer;
}

/** Returns when this node entered its position, by its own clock, or 0 if the keys were never rotated. */
export function keysChangedMs(dataDir: string): number {
  return statSync(pkiPath(dataDir, stateFile), { throwIfNoEntry: false })?.mtimeMs ?? 0;
}

export function writeAuthorities(dataDir: string, authorities: Authorities): void {
  writeKeyState(dataDir, settledState(authorities));
}

/** Omits a generation that is retired at the state's position. */
export function writeKeyState(dataDir: string, state: KeyState): void {
  const trust = trustOf(state);
  const stored: KeyState = { position: state.position, generations: trust.accepted };
  const path = pkiPath(dataDir, stateFile);
  if (state.position.generation === 1) removeDurably(path);
  else writeFileAtomicSync(path, JSON.stringify(stored));
  writePemFiles(dataDir, trust);
}

/** Writes the files that differ, which completes an interrupted `writeKeyState`. */
export function writePemFiles(dataDir: string, { signer, tokenSigner, bundles }: Trust): void {
  const files = {
    "ca.key": signer.cluster.key,
    "ca.crt": bundles.cluster,
    "peer-ca.key": signer.peer.key,
    "peer-ca.crt": bundles.peer,
    "service-account.key": tokenSigner.serviceAccountKey,
  };
  for (const [name, text] of Object.entries(files))
    if (readIfExists(pkiPath(dataDir, name)) !== text) writeFileAtomicSync(pkiPath(dataDir, name), text);
}

function readPemFiles(dataDir: string): Authorities {
  requireValidFiles(dataDir, ["ca.crt", "ca.key", "peer-ca.crt", "peer-ca.key", "service-account.key"]);
  return {
    cluster: readKeyPair(dataDir, "ca"),
    peer: readKeyPair(dataDir, "peer-ca"),
    serviceAccountKey: mustRead(pkiPath(dataDir, "service-account.key")),
  };
}
