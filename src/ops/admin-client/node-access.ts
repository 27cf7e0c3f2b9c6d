/**
 * Creates API clients for commands. They use administrator credentials, or the node's own on a worker, which has no
 * others.
 */
import { version } from "#lib/base/version.ts";
import { createClient } from "#kube/client/client.ts";
import type { HttpsTransportOptions } from "#kube/client/https-transport.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { readIssuedKeys } from "#cluster/pki/issued-keys.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { requireNotPaused } from "#ops/service/pause-mark.ts";
import { findNode } from "#ops/service/process-control.ts";
import { requireRoot } from "#ops/service/preflight.ts";
import { localNodeTimeouts, noNodeMessage, readAdminAccess, wrongRoleMessage } from "./local-access.ts";
import { callManagement } from "./management-client.ts";

export function requireNode(dataDir: string): NodeIdentity {
  const identity = readIdentity(dataDir);
  if (identity === undefined) throw new Error(noNodeMessage(dataDir));
  return identity;
}

/**
 * Throws on a worker, or on a witness (a node that only votes in the datastore). A missing node is left to the caller,
 * because some commands work without one.
 */
export function requireControlPlane(dataDir: string): void {
  const role = readIdentity(dataDir)?.role ?? "control-plane";
  if (role !== "control-plane") throw new Error(wrongRoleMessage(role));
}

export function requireRunningNode(dataDir: string): void {
  requireNode(dataDir);
  requireNotPaused(dataDir);
  if (findNode(dataDir) === undefined)
    throw new Error(`the node is not running: start it with "trivet start"`);
}

/** Rejects unless this host has a control-plane node whose API responds. */
export async function requireServingNode(dataDir: string): Promise<NodeIdentity> {
  const identity = requireNode(dataDir);
  requireControlPlane(dataDir);
  await callManagement(dataDir, "GET", "status");
  return identity;
}

export function apiAccessOf(dataDir: string, { role, endpoints }: NodeIdentity): HttpsTransportOptions {
  if (role !== "worker") return readAdminAccess(dataDir);
  return { endpoints, ...readIssuedKeys(dataDir, role).tls, serverName: "kubernetes" };
}

export async function withClient<T>(
  dataDir: string,
  identity: NodeIdentity,
  use: (client: ApiClient) => Promise<T>,
  options?: { deadlineMs: number },
): Promise<T> {
  return withConnection(apiAccessOf(dataDir, identity), use, options);
}

/** Works only on a control-plane node. */
export async function withAdminClient<T>(
  dataDir: string,
  use: (client: ApiClient) => Promise<T>,
  options?: { deadlineMs: number },
): Promise<T> {
  return withConnection({ ...readAdminAccess(dataDir), ...localNodeTimeouts }, use, options);
}

/**
 * Like `withAdminClient`, but first checks for root and a serving control-plane node. `command` appears in the error.
 */
export async function withCluster<T>(
  command: string,
  dataDir: string,
  use: (client: ApiClient) => Promise<T>,
): Promise<T> {
  requireRoot(command);
  await requireServingNode(dataDir);
  // A webhook may take 30 s to fail, and its error is more useful than a timeout.
  return withAdminClient(dataDir, use, { deadlineMs: 40_000 });
}

export async function withConnection<T>(
  access: HttpsTransportOptions,
  use: (client: ApiClient) => Promise<T>,
  options: { userAgent?: string; deadlineMs?: number } = {},
): Promise<T> {
  const transport = httpsTransport(access);
  try {
    return await use(
      createClient({ transport: transport.handler, userAgent: `trivet-cli/${version}`, ...options }),
    );
  } finally {
    await transport.close();
  }
}
