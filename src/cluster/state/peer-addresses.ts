/**
 * Reads and writes `peers.json`, which holds the new addresses of other datastore members that an administrator gave
 * with `--peers`. The file is needed only until the nodes have reconnected and updated the Raft membership.
 */
import { rmSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import * as v from "valibot";
import { FatalError } from "#lib/base/errors.ts";
import { joinHostPort, splitHostPort, stripBrackets } from "#lib/base/host-port.ts";
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { parseJson } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";

/** Maps node names to host:port. */
export type PeerAddresses = Record<string, string>;

/** Parses "n2=10.0.0.2,n3=10.0.0.3:19001,n4=[fd00::4]:19001". Throws if an entry is malformed. */
export function parsePeerAddresses(text: string, defaultPort: number): PeerAddresses {
  const parsed: PeerAddresses = {};
  for (const part of text.split(",").map((each) => each.trim())) {
    const [, name, address = ""] = /^([a-z0-9][-a-z0-9.]*)=(.+)$/.exec(part) ?? [];
    const bare = stripBrackets(address);
    const { host, port } = isIP(bare) === 0 ? splitHostPort(address) : { host: bare, port: defaultPort };
    if (name === undefined || isIP(host) === 0 || port < 1 || port > 65_535)
      throw new Error(`--peers takes NAME=ADDRESS,NAME=ADDRESS, not "${part}"`);
    parsed[name] = joinHostPort(canonicalAddress(host), port);
  }
  return parsed;
}

export function readPeerAddresses(dataDir: string): PeerAddresses {
  const text = readIfExists(pathOf(dataDir));
  if (text === undefined) return {};
  try {
    return parseJson(v.record(v.string(), v.string()), text, pathOf(dataDir));
  } catch (cause) {
    throw new FatalError("badDataDir", `${pathOf(dataDir)} is not JSON: remove it`, { cause });
  }
}

export function writePeerAddresses(dataDir: string, addresses: PeerAddresses): void {
  writeFileAtomicSync(pathOf(dataDir), JSON.stringify(addresses) + "\n");
}

export function removePeerAddresses(dataDir: string): void {
  rmSync(pathOf(dataDir), { force: true });
}

function pathOf(dataDir: string): string {
  return join(dataDir, "peers.json");
}
