/**
 * Runs the API server, controllers and scheduler in one process, with the in-memory backend and no kubelet. Recorded
 * controller scenarios can be replayed against it. Prints the path of an admin kubeconfig (JSON) and serves until it is
 * killed.
 *
 *   node scripts/serve-control-plane.ts [--port P] [--dir D] [--service-cidr C] [--verbose] [--lead-on-signal]
 *
 * With `--lead-on-signal`, the controllers are initially stopped, and each SIGUSR2 starts or stops them.
 */
import { parseArgs } from "node:util";
import type { Logger } from "#lib/base/ports.ts";
import type { AgentDialer } from "#apiserver/server/options.ts";
import type { ApiServer } from "#apiserver/server/server.ts";
import { policyTypeWarnings } from "#apiserver/admission/policy-types.ts";
import { createClient } from "#kube/client/client.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { readRequest, signAsRequested } from "#cluster/pki/certificates.ts";
import { startManager } from "#control-plane/manager/manager.ts";
import type { KeyAndCertificate } from "#cluster/pki/signing.ts";
import { startApiOnly } from "./serve-api.ts";
import { servingFlags, servingOptions } from "./serving.ts";

export interface ControlPlane {
  api: ApiServer;
  url: string;
  kubeconfigPath: string;
  authority: KeyAndCertificate;
  close(): Promise<void>;
}

export async function startControlPlane(options: {
  directory: string;
  port: number;
  serviceCidr: string;
  verbose: boolean;
  /** Without a dialer, the server cannot reach any kubelet. */
  agentDialer?: AgentDialer;
  /** Receives a function that starts or stops the controllers. By default they start immediately. */
  leadership?: (setLeading: (leading: boolean) => void) => void;
}): Promise<ControlPlane> {
  const { api, url, kubeconfigPath, authority, close } = await startApiOnly(options);
  const client = createClient({
    transport: api.handler,
    userAgent: "kube-controller-manager",
    user: { name: "system:kube-controller-manager", groups: ["system:masters", "system:authenticated"] },
  });
  const manager = startManager({
    client,
    onLeadership(callback) {
      const setLeading = (leading: boolean): void => callback({ leading, term: 1 });
      if (options.leadership === undefined) setLeading(true);
      else options.leadership(setLeading);
      return () => undefined;
    },
    clock: systemClock,
    random: systemRandom,
    logger: logger(options.verbose),
    nodeName: "control-plane",
    clusterCidr: "10.32.0.0/12",
    serviceCidr: options.serviceCidr,
    checkPolicyTypes: (policy) => policyTypeWarnings(api.registry, policy),
    trust: { rootCa: () => authority.certificate },
    certificates: { read: readRequest, sign: (request) => signAsRequested(authority, request) },
  });
  return {
    api,
    url,
    kubeconfigPath,
    authority,
    async close() {
      await manager.close();
      await close();
    },
  };
}

function logger(verbose: boolean): Logger {
  const write = (level: string) => (message: string, fields?: Record<string, unknown>) => {
    console.error(level, message, fields === undefined ? "" : JSON.stringify(fields));
  };
  const noop = (): void => undefined;
  return {
    debug: verbose ? write("debug") : noop,
    info: write("info"),
    warn: write("warn"),
    error: write("error"),
  };
}

function toggleOnSignal(setLeading: (leading: boolean) => void): void {
  let leading = false;
  process.on("SIGUSR2", () => setLeading((leading = !leading)));
}

if (import.meta.main) {
  const { values } = parseArgs({
    options: {
      ...servingFlags,
      verbose: { type: "boolean", default: false },
      "lead-on-signal": { type: "boolean", default: false },
    },
  });
  const controlPlane = await startControlPlane({
    ...servingOptions(values, "control-plane"),
    verbose: values.verbose,
    ...(values["lead-on-signal"] ? { leadership: toggleOnSignal } : {}),
  });
  console.log(controlPlane.kubeconfigPath);
}
