/**
 * Lets a node pull from the built-in image registry: runs a TCP relay from localhost to the nodes that store the
 * images, and writes containerd's hosts.toml.
 */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { readIfExists, writeFileAtomic } from "#lib/host/files.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { registryPort } from "#kube/contracts/registry.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { openRelay } from "./relay.ts";

export interface NodeAccessOptions {
  /** Returns the addresses of the registry servers in order of preference, or none if the registry is disabled. */
  addresses: () => readonly string[];
  /** This node's address, if its server accepts pushes from localhost without a login. */
  openAddress: string | undefined;
  hostsDir: string;
  /** The directory with the CA and the kubelet's certificate, which containerd reads for each pull. */
  pkiDir: string;
  clock: Clock;
  logger: Logger;
}

export interface NodeAccess {
  /** Call this when the addresses may have changed. */
  refresh(): void;
  close(): Promise<void>;
}

export function startNodeAccess(options: NodeAccessOptions): NodeAccess {
  const name = "configuring containerd for the registry";
  // On a node without a network, the registry itself listens on loopback. The relay must never connect to itself.
  const relayTargets = () => options.addresses().filter((each) => !/^(127|0)\./.test(each));
  const { openAddress: address, pkiDir } = options;
  const open =
    address === undefined
      ? undefined
      : { address, readAuthority: () => readIfExists(join(pkiDir, "ca.crt")) ?? "" };
  let closeRelay: (() => void) | undefined;
  const reconciler = new Reconciler({ ...options, name, coalesceMs: 0, resyncMs: 3_600_000 }, async () => {
    try {
      if (relayTargets().length > 0) closeRelay ??= await openRelay(relayTargets, open);
      else {
        closeRelay?.();
        closeRelay = undefined;
      }
    } finally {
      // If another process has the relay's port, containerd pulls directly from the servers.
      await writeHosts(options, closeRelay ? ["127.0.0.1"] : options.addresses());
    }
  });
  return {
    refresh: () => reconciler.trigger(),
    async close() {
      await reconciler.close();
      closeRelay?.();
    },
  };
}

async function writeHosts(
  { hostsDir, pkiDir }: NodeAccessOptions,
  addresses: readonly string[],
): Promise<void> {
  if (addresses.length === 0) return rm(hostsDir, { recursive: true, force: true });
  const [ca, cert, key] = ["ca.crt", "agent.crt", "agent.key"].map((each) =>
    JSON.stringify(join(pkiDir, each)),
  );
  const settings = `capabilities = ["pull", "resolve"]\nca = ${ca}\nclient = [[${cert}, ${key}]]\n`;
  const urls = [...new Set(addresses)].map((each) => `"https://${joinHostPort(each, registryPort)}"`);
  // Without `server`, containerd would fall back to any process that listens on localhost, without verifying it.
  const text = [`server = ${urls[0]}`, ...urls.map((each) => `[host.${each}]`)]
    .map((head) => `${head}\n${settings}`)
    .join("\n");
  const file = join(hostsDir, "hosts.toml");
  if (readIfExists(file) !== text) await writeFileAtomic(file, text, { mode: 0o644, directoryMode: 0o755 });
}
