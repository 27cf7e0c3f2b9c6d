/**
 * Provides API server failover for kubectl and Helm, which use only one server. Picks another server from the
 * kubeconfig if that one is down.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import type { HttpsTransportOptions } from "#kube/client/https-transport.ts";
import { parseKubeconfig } from "#kube/client/kubeconfig.ts";
import { firstToSucceed } from "#lib/async/staggered.ts";

/** A value for KUBECONFIG that is valid until it is disposed. */
export interface FallbackKubeconfig extends Disposable {
  kubeconfig: string;
}

const headStartMs = 500;
const probeTimeoutMs = 3000;

/**
 * Returns undefined if the kubeconfig's own server should be used. If no server works, the tool reports a node's error.
 */
export async function findFallbackKubeconfig(path: string): Promise<FallbackKubeconfig | undefined> {
  const text = readFileSync(path, "utf8");
  const { transport, server, cluster, servers } = parseKubeconfig(text, join(path, ".."));
  const others = Object.entries(servers).flatMap(([name, each]) =>
    name.startsWith(`${cluster}.`) ? each : [],
  );
  if (!cluster.startsWith("trivet-") || others.length === 0 || transport.ca === undefined) return undefined;
  // The virtual IP never refuses a connection, so the tool would wait for minutes to report that the cluster is down.
  const fallback = others.includes(server) ? server : (others[0] ?? server);
  const working = await firstToSucceed([...new Set([server, ...others])], {
    headStartMs,
    attempt: (each, signal) => probeServer({ ...transport, endpoints: [each] }, signal).then(() => each),
    discard: () => undefined,
  }).catch(() => fallback);
  if (working === server) return undefined;
  // When kubeconfigs are merged, the first definition of a cluster wins. All other entries and all edits stay in the
  // second file.
  const directory = mkdtempSync(join(tmpdir(), "trivet-"));
  const ca = Buffer.from(transport.ca).toString("base64");
  const clusters = [{ name: cluster, cluster: { server: working, "certificate-authority-data": ca } }];
  writeFileSync(
    join(directory, "kubeconfig"),
    JSON.stringify({ apiVersion: "v1", kind: "Config", clusters }),
  );
  return {
    kubeconfig: `${join(directory, "kubeconfig")}:${path}`,
    [Symbol.dispose]: () => rmSync(directory, { recursive: true, force: true }),
  };
}

/** This read succeeds only on a server that has quorum. */
async function probeServer(access: HttpsTransportOptions, signal: AbortSignal): Promise<void> {
  const transport = httpsTransport({ ...access, connectTimeoutMs: probeTimeoutMs });
  signal.addEventListener("abort", () => void transport.close());
  try {
    const client = createClient({
      transport: transport.handler,
      userAgent: "trivet-cli",
      deadlineMs: probeTimeoutMs,
    });
    await client.getPath("/api/v1/namespaces/default/services/kubernetes");
  } finally {
    await transport.close();
  }
}
