/** Runs the API server on loopback with the in-memory backend, and optionally the controllers and the scheduler. */
import { generateKeyPairSync } from "node:crypto";
import { policyTypeWarnings } from "#apiserver/admission/policy-types.ts";
import type { ApiServerOptions, FrontProxy, ListenOptions } from "#apiserver/server/options.ts";
import { createApiServer } from "#apiserver/server/server.ts";
import type { ApiServer } from "#apiserver/server/server.ts";
import { createAuthority, readRequest, signAsRequested } from "#cluster/pki/certificates.ts";
import type { KeyAndCertificate } from "#cluster/pki/signing.ts";
import type { Manager } from "#control-plane/manager/manager.ts";
import { createClient } from "#kube/client/client.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { allKinds } from "#kube/kinds/all.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import type { Logger } from "#lib/base/ports.ts";
import { issueForLoopback, issueForUser, validDays } from "./certificates.ts";
import { adminKubeconfig } from "./kubeconfig.ts";

export interface ControlPlaneOptions {
  /** A loopback address. Default: 127.0.0.1. */
  host?: string;
  /** Default: any free port. */
  port?: number;
  serviceCidr?: string;
  /** Default: an empty backend. */
  backend?: MemoryBackend;
  /** Whether the controllers and the scheduler run. */
  controllers: boolean;
  /** Receives a function that starts or stops the controllers. By default they start immediately. */
  leadership?: (setLeading: (leading: boolean) => void) => void;
  /** Default: warnings and errors go to standard error. */
  logger?: Logger;
  /** Replaces options of the API server, such as `disabledAdmission` or `serviceAccounts`. */
  api?: Partial<Omit<ApiServerOptions, "backend">>;
  /** Replaces the serving certificate or the client CA. The returned kubeconfig knows only the generated CA. */
  tls?: Partial<Pick<ListenOptions, "cert" | "key" | "clientCa">>;
}

export interface ControlPlane {
  api: ApiServer;
  backend: MemoryBackend;
  url: string;
  /** An administrator's kubeconfig, as JSON. */
  kubeconfig: string;
  authority: KeyAndCertificate;
  /** The private key that signs ServiceAccount tokens, in PEM format. */
  tokenKey: string;
  close(): Promise<void>;
}

/** Resolves once the port is open. Requests wait for `api.ready()`. */
export async function startControlPlane(options: ControlPlaneOptions): Promise<ControlPlane> {
  const {
    host = "127.0.0.1",
    port = 0,
    serviceCidr = "10.96.0.0/16",
    logger = standardErrorLogger,
  } = options;
  const authority = await createAuthority("trivet-test", validDays);
  const tokenKey = generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey.export({
    format: "pem",
    type: "sec1",
  });
  const backend = options.backend ?? new MemoryBackend();
  const api = createApiServer({
    backend,
    kinds: allKinds,
    clock: systemClock,
    random: systemRandom,
    logger,
    serviceCidr,
    frontProxy: await createFrontProxy(options.tls?.clientCa ?? authority.certificate),
    serviceAccounts: { issuer: "https://kubernetes.default.svc.cluster.local", privateKey: tokenKey },
    ...options.api,
  });
  let manager: Manager | undefined;
  const close = async (): Promise<void> => {
    await manager?.close();
    await api.close();
    await backend.close();
  };
  try {
    const { certificate: cert, key } = await issueForLoopback(authority, "kube-apiserver");
    const tls = { cert, key, clientCa: authority.certificate, ...options.tls };
    const { address } = await api.listen({ host, port, ...tls });
    if (options.controllers)
      manager = await startControllers(api, authority, { ...options, serviceCidr, logger });
    const url = `https://${joinHostPort(host, address.port)}`;
    const admin = await issueForUser(authority, "kubernetes-admin", "system:masters");
    const kubeconfig = JSON.stringify(adminKubeconfig(url, authority.certificate, admin));
    return { api, backend, url, kubeconfig, authority, tokenKey, close };
  } catch (error) {
    await close();
    throw error;
  }
}

/** Returns an in-process client with all permissions. */
export function adminClient(api: ApiServer, component: string): ApiClient {
  const user = { name: `system:${component}`, groups: ["system:masters", "system:authenticated"] };
  return createClient({ transport: api.handler, userAgent: component, user });
}

export const standardErrorLogger: Logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: (message, fields) => console.error(JSON.stringify({ level: "warn", message, ...fields })),
  error: (message, fields) => console.error(JSON.stringify({ level: "error", message, ...fields })),
};

async function startControllers(
  api: ApiServer,
  authority: KeyAndCertificate,
  { serviceCidr, logger, leadership }: ControlPlaneOptions & { serviceCidr: string; logger: Logger },
): Promise<Manager> {
  const { startManager } = await import("#control-plane/manager/manager.ts");
  return startManager({
    client: adminClient(api, "kube-controller-manager"),
    onLeadership(callback) {
      const setLeading = (leading: boolean): void => callback({ leading, term: 1 });
      if (leadership === undefined) setLeading(true);
      else leadership(setLeading);
      return () => undefined;
    },
    clock: systemClock,
    random: systemRandom,
    logger,
    nodeName: "control-plane",
    clusterCidr: "10.32.0.0/12",
    serviceCidr,
    checkPolicyTypes: (policy) => policyTypeWarnings(api.registry, policy),
    trust: { rootCa: () => authority.certificate },
    certificates: {
      read: readRequest,
      sign: (request) => signAsRequested(authority, request),
    },
  });
}

async function createFrontProxy(clientCa: string): Promise<FrontProxy> {
  const name = "front-proxy-client";
  const authority = await createAuthority("trivet-front-proxy-ca", validDays);
  let identity: KeyAndCertificate | undefined;
  return {
    name,
    clientAuthority: () => clientCa,
    authority: async () => authority.certificate,
    identity: async () => (identity ??= await issueForUser(authority, name)),
  };
}
