/**
 * Manages a node's key file and its local copy of the data keys, which is sealed with the node key. CLI commands use
 * the copy while the node is down, and a restored node gets a backup's keys through it.
 */
import { closeSync, existsSync, fsyncSync, lstatSync, openSync, statSync, writeSync } from "node:fs";
import { join } from "node:path";
import * as v from "valibot";
import { ConfigFileError, readConfigFile } from "#kube/config-file/input-file.ts";
import { readIfExists, removeDurably, writeFileAtomicSync } from "#lib/host/files.ts";
import type { DataKeys } from "../transformer.ts";
import type { NodeKey } from "#lib/crypto/sealed-box.ts";
import { sealBox, nodeKeyOf, randomSecret, openBox } from "#lib/crypto/sealed-box.ts";

const credentialName = "trivet-encryption-key";
const minSecretLength = 32;
/** Begins each key that a key rotation has generated. */
const rotatedPrefix = "rotation-";

export class KeyFiles {
  /** The path of the active key file. */
  readonly path: string;
  readonly #defaultPath: string;
  readonly #copyPath: string;
  readonly #discardMarkerPath: string;
  /** The first key is active. The others can still open boxes that were sealed for them. */
  #keys: NodeKey[];

  /** Throws ConfigFileError if a configured file is missing or does not contain a valid key. */
  constructor(dataDir: string, configuredPath: string | undefined, environment = process.env) {
    this.#defaultPath = defaultKeyPath(dataDir);
    this.#copyPath = join(dataDir, "pki", "encryption-keys.box");
    this.#discardMarkerPath = discardMarkerPath(dataDir);
    this.path = configuredPath ?? credentialPath(environment) ?? this.#defaultPath;
    const paths = new Set([
      ...(this.path === this.#defaultPath ? [] : [this.path]),
      ...(existsSync(this.#defaultPath) ? [this.#defaultPath] : []),
    ]);
    this.#keys = [...paths].flatMap(readKeyFile);
  }

  get hasKey(): boolean {
    return this.#keys.length > 0;
  }

  /** Whether the user keeps the key outside the data directory. */
  get isExternal(): boolean {
    return (
      this.path !== this.#defaultPath ||
      lstatSync(this.path, { throwIfNoEntry: false })?.isSymbolicLink() === true
    );
  }

  get mayDiscardKeys(): boolean {
    return existsSync(this.#discardMarkerPath);
  }

  /** Removes the marker that `allowDiscardingKeys` wrote, so that it applies to only one start. */
  clearDiscardMarker(): void {
    removeDurably(this.#discardMarkerPath);
  }

  /** Returns the active node key. Generates one on first use, unless an external key file is configured. */
  key(): NodeKey {
    if (!this.hasKey) {
      writeFileAtomicSync(this.path, `${randomSecret()}\n`);
      this.#keys = readKeyFile(this.path);
    }
    return this.#keys[0]!;
  }

  /**
   * Generates one new node key for each rotation, unless the user supplies the key. The file keeps the earlier keys until
   * `removeReplacedKeys`, so a crash loses nothing.
   */
  replaceKey(rotationId: string): void {
    const prefix = `${rotatedPrefix}${rotationId}:`;
    const text = this.#readManagedFile();
    if (text === undefined) return;
    if (!text.startsWith(prefix)) writeFileAtomicSync(this.path, `${prefix}${randomSecret()}\n${text}`);
    this.#keys = readKeyFile(this.path);
  }

  /** Call this only once the active key can decrypt everything. */
  removeReplacedKeys(): void {
    if (this.#keys.length === 1) return;
    const [active = ""] = this.#readManagedFile()?.split("\n") ?? [];
    if (!active.startsWith(rotatedPrefix)) return;
    writeFileAtomicSync(this.path, `${active}\n`);
    this.#keys = readKeyFile(this.path);
  }

  /** Returns all data keys that this node can decrypt from its local copy and from `boxes`. */
  open(boxes: readonly string[] = []): DataKeys {
    const all = [readIfExists(this.#copyPath) ?? "", ...boxes];
    return Object.assign(
      {},
      ...this.#keys.flatMap((key) => all.map((each) => openBox(v.record(v.string(), v.string()), each, key))),
    ) as DataKeys;
  }

  /** Saves the local copy of the data keys if any of them is new or changed. */
  saveCopy(keys: DataKeys): void {
    const saved =
      openBox(v.record(v.string(), v.string()), readIfExists(this.#copyPath) ?? "", this.key()) ?? {};
    if (Object.keys(keys).some((id) => saved[id] !== keys[id]))
      writeFileAtomicSync(this.#copyPath, `${sealBox(keys, this.key().publicKey)}\n`);
  }

  /**
   * Deletes and zeroes the key in the data directory if an external key is active. Call this only once the external key
   * can decrypt everything.
   */
  removeDefaultKey(): void {
    const stats = statSync(this.#defaultPath, { throwIfNoEntry: false });
    const active = statSync(this.path, { throwIfNoEntry: false });
    if (stats === undefined || active === undefined) return;
    if (stats.dev === active.dev && stats.ino === active.ino) return;
    // Unlink the open file before overwriting it, so that a crash cannot leave a key file full of zeros.
    const descriptor = openSync(this.#defaultPath, "r+");
    try {
      removeDurably(this.#defaultPath);
      writeSync(descriptor, Buffer.alloc(stats.size));
      fsyncSync(descriptor);
    } finally {
      closeSync(descriptor);
    }
  }

  #readManagedFile(): string | undefined {
    return this.isExternal ? undefined : (readIfExists(this.path) ?? "");
  }
}

export function defaultKeyPath(dataDir: string): string {
  return join(dataDir, "pki", "encryption.key");
}

/** Writes a marker that lets the node start with a new data key if it cannot get the cluster's keys. */
export function allowDiscardingKeys(dataDir: string): void {
  writeFileAtomicSync(discardMarkerPath(dataDir), "");
}

function discardMarkerPath(dataDir: string): string {
  return join(dataDir, "pki", "encryption-give-up");
}

/** Reads one key per line. Throws ConfigFileError. */
export function readKeyFile(path: string): NodeKey[] {
  const lines = readConfigFile(path).text.trimEnd().split("\n");
  return lines.map((line, index) => {
    const secret = line.trim();
    if (secret.length >= minSecretLength && /^[!-~]+$/.test(secret)) return nodeKeyOf(secret);
    throw new ConfigFileError(
      `${path}:${index + 1}: an encryption key must be one word of at least ${minSecretLength} random characters; generate one with "openssl rand -base64 32"`,
    );
  });
}

function credentialPath({ CREDENTIALS_DIRECTORY: directory }: NodeJS.ProcessEnv): string | undefined {
  const path = directory && join(directory, credentialName);
  return path && existsSync(path) ? path : undefined;
}
