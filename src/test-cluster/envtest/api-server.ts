/** Runs the control plane as the process that envtest starts as kube-apiserver. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { ConfiguredAuth } from "#apiserver/auth/access.ts";
import { allow, mastersAuthorizer, unionAuthorizer } from "#apiserver/auth/authorizer.ts";
import type { Auditor } from "#apiserver/audit/auditor.ts";
import { ConfigReloader } from "#kube/config-file/reloader.ts";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { startWithNodes } from "../cluster.ts";
import { standardErrorLogger as logger } from "../control-plane.ts";
import type { ControlPlaneOptions } from "../control-plane.ts";
import { disabledPlugins, parseFlags } from "./flags.ts";
import type { Flags } from "./flags.ts";
import { untilStopped } from "./lifetime.ts";
import { acquireState } from "./saved-state.ts";

/** The first argument is the number of simulated nodes, or "api-only". The others are envtest's. */
export async function serveForEnvtest([nodes, ...args]: string[]): Promise<never> {
  const stopped = untilStopped();
  try {
    const { flags, warnings } = parseFlags(args, process.cwd());
    for (const warning of warnings) logger.warn(warning);
    const options = await optionsOf(flags);
    const state = await acquireState(required(flags, "etcd-servers")[0] ?? "");
    try {
      const count = nodes === "api-only" ? undefined : Number(nodes);
      const { api } = await startWithNodes({ ...options, backend: state.backend }, count);
      await api.ready();
      await stopped;
      await api.close();
      await options.api?.auditor?.close();
    } finally {
      await state.release();
    }
  } catch (error) {
    console.error(`kube-apiserver (Trivet): ${errorMessage(error)}`);
    process.exit(1);
  }
  process.exit();
}

async function optionsOf(flags: Flags): Promise<Omit<ControlPlaneOptions, "controllers">> {
  const read = (path: string): string => readFileSync(path, "utf8");
  const inCertDir = (name: string): string => join(required(flags, "cert-dir"), name);
  const [issuer = ""] = required(flags, "service-account-issuer");
  const { "client-ca-file": clientCaFile, "service-node-port-range": nodePorts } = flags;
  const reloader = new ConfigReloader({ clock, logger, node: "envtest", onEvent: () => undefined });
  return {
    host: flags["bind-address"] ?? "127.0.0.1",
    port: required(flags, "secure-port"),
    serviceCidr: flags["service-cluster-ip-range"] ?? "10.0.0.0/24",
    tls: {
      cert: read(flags["tls-cert-file"] ?? inCertDir("apiserver.crt")),
      key: read(flags["tls-private-key-file"] ?? inCertDir("apiserver.key")),
      ...(clientCaFile !== undefined && { clientCa: read(clientCaFile) }),
    },
    api: {
      serviceAccounts: {
        issuer,
        audiences: flags["api-audiences"] ?? [issuer],
        privateKey: read(required(flags, "service-account-signing-key-file")),
        acceptedKeys: flags["service-account-key-file"]?.map(read) ?? [],
      },
      enabledAdmission: flags["enable-admission-plugins"],
      disabledAdmission: disabledPlugins(flags),
      enforcesFlowControl: flags["enable-priority-and-fairness"] ?? true,
      configuredAuth: await authOf(flags, issuer, reloader),
      auditor: await auditorOf(flags, reloader),
      ...(nodePorts && { nodePorts }),
    },
  };
}

async function authOf(flags: Flags, issuer: string, reloader: ConfigReloader): Promise<ConfiguredAuth> {
  const modes = flags["authorization-mode"] ?? ["AlwaysAllow"];
  const authorizer: ConfiguredAuth["authorizer"] = ({ node, rbac }) => {
    const byMode = { AlwaysAllow: { authorize: () => allow }, Node: node, RBAC: rbac };
    return unionAuthorizer([mastersAuthorizer, ...modes.map((mode) => byMode[mode])]);
  };
  const { "authentication-config": authenticationFile, "enable-bootstrap-token-auth": hasBootstrap } = flags;
  if (authenticationFile === undefined && !hasBootstrap)
    return { authorizer, tokens: () => [], allowsAnonymous: () => true, families: () => [] };
  const { startConfiguredAuth } = await import("#apiserver/auth/configured/configured-auth.ts");
  const settings = { authenticationFile, bootstrapTokens: () => hasBootstrap === true };
  return { ...(await startConfiguredAuth(settings, { issuer, reloader, clock, logger })), authorizer };
}

/** As in kube-apiserver, nothing is audited without both a policy and a path. */
async function auditorOf(flags: Flags, reloader: ConfigReloader): Promise<Auditor | undefined> {
  const { "audit-policy-file": policyFile, "audit-log-path": logPath } = flags;
  if (policyFile === undefined || logPath === undefined) return undefined;
  const { startAudit } = await import("#apiserver/audit/audit.ts");
  const settings = { policyFile, logPath, directory: required(flags, "cert-dir") };
  const dependencies = { reloader, clock, logger, onEvent: () => undefined, isEnabled: () => true };
  return (await startAudit(settings, dependencies)).auditor;
}

function required<Name extends keyof Flags>(flags: Flags, name: Name): NonNullable<Flags[Name]> {
  const value = flags[name];
  if (value === undefined) throw new Error(`--${name} is required`);
  return value;
}
