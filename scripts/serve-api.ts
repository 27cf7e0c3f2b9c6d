/**
 * Runs only the API server, on loopback and with the in-memory backend. The recorded API scenarios are replayed against
 * it. Prints the path of an admin kubeconfig (JSON) and serves until it is killed.
 *
 *   node scripts/serve-api.ts [--port P] [--dir D] [--service-cidr C]
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import type { AgentDialer } from "#apiserver/server/options.ts";
import type { Auditor } from "#apiserver/audit/auditor.ts";
import { startControlPlane } from "#test-cluster/control-plane.ts";
import type { ControlPlane, ControlPlaneOptions } from "#test-cluster/control-plane.ts";
import { servingFlags, servingOptions } from "./serving.ts";

export type ApiOnly = ControlPlane & { kubeconfigPath: string };

export interface ServingOptions extends Pick<
  ControlPlaneOptions,
  "port" | "serviceCidr" | "leadership" | "logger"
> {
  /** Receives the kubeconfig. */
  directory: string;
  /** Without a dialer, the server cannot reach any kubelet. */
  agentDialer?: AgentDialer;
  auditor?: Auditor;
}

export function startApiOnly(options: ServingOptions): Promise<ApiOnly> {
  return startInDirectory({ ...options, controllers: false });
}

export async function startInDirectory(options: ServingOptions & { controllers: boolean }): Promise<ApiOnly> {
  const { directory, agentDialer, auditor, ...rest } = options;
  const running = await startControlPlane({ ...rest, api: { auditor, ...(agentDialer && { agentDialer }) } });
  mkdirSync(directory, { recursive: true });
  const kubeconfigPath = join(directory, "kubeconfig.json");
  writeFileSync(kubeconfigPath, running.kubeconfig, { mode: 0o600 });
  return { ...running, kubeconfigPath };
}

if (import.meta.main) {
  const { values } = parseArgs({ options: servingFlags });
  const running = await startApiOnly(servingOptions(values, "api"));
  process.stdout.write(`${JSON.stringify({ url: running.url, kubeconfig: running.kubeconfigPath })}\n`);
  process.once("SIGTERM", () => void running.close().then(() => process.exit(0)));
  process.once("SIGINT", () => void running.close().then(() => process.exit(0)));
}
