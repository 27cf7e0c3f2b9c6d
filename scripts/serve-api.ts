/**
 * Runs only the API server, on loopback and with the in-memory backend. The recorded API scenarios are replayed against
 * it. Prints the path of an admin kubeconfig (JSON) and serves until it is killed.
 *
 *   node scripts/serve-api.ts [--port P] [--dir D] [--service-cidr C]
 */
import { generateKeyPairSync } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { createApiServer } from "#apiserver/server/server.ts";
import type { AgentDialer } from "#apiserver/server/options.ts";
import type { ApiServer } from "#apiserver/server/server.ts";
import type { Auditor } from "#apiserver/audit/auditor.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import type { Logger } from "#lib/base/ports.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { settledState, trustOf } from "#cluster/pki/trust.ts";
import { createFrontProxy } from "#cluster/pki/front-proxy.ts";
import { allKinds } from "#kube/kinds/all.ts";
import type { KeyAndCertificate } from "#cluster/pki/signing.ts";
import { createAdminKubeconfig } from "./kubeconfig.ts";
import { servingFlags, servingOptions } from "./serving.ts";

export interface ApiOnly {
  api: ApiServer;
  url: string;
  kubeconfigPath: string;
  authority: KeyAndCertificate;
  /** The private key that signs ServiceAccount tokens, in PEM format. */
  tokenKey: string;
  close(): Promise<void>;
}

export async function startApiOnly(options: {
  directory: string;
  port: number;
  serviceCidr: string;
  /** Without a dialer, the server cannot reach any kubelet. */
  agentDialer?: AgentDialer;
  auditor?: Auditor;
}): Promise<ApiOnly> {
  const authority = await createAuthority("trivet-test", 2);
  const hosts = ["127.0.0.1", "localhost"];
  const server = await issueCertificate(authority, {
    commonName: "kube-apiserver",
    hosts,
    usages: ["server"],
    validDays: 1,
  });
  const { privateKey: tokenKey } = generateKeyPairSync("ec", {
    namedCurve: "P-256",
    publicKeyEncoding: { type: "spki", format: "pem" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  });
  const trust = trustOf(settledState({ cluster: authority, peer: authority, serviceAccountKey: tokenKey }));
  const backend = new MemoryBackend();
  const api = createApiServer({
    backend,
    kinds: allKinds,
    clock: systemClock,
    random: systemRandom,
    logger: standardErrorLogger,
    serviceCidr: options.serviceCidr,
    auditor: options.auditor,
    frontProxy: createFrontProxy(
      () => trust,
      () => systemClock.nowMs(),
    ),
    ...(options.agentDialer === undefined ? {} : { agentDialer: options.agentDialer }),
    serviceAccounts: {
      issuer: "https://kubernetes.default.svc.cluster.local",
      privateKey: tokenKey,
    },
  });
  const listener = await api.listen({
    host: "127.0.0.1",
    port: options.port,
    cert: server.certificate,
    key: server.key,
    clientCa: authority.certificate,
  });
  const url = `https://127.0.0.1:${listener.address.port}`;
  mkdirSync(options.directory, { recursive: true });
  const kubeconfigPath = join(options.directory, "kubeconfig.json");
  const kubeconfig = await createAdminKubeconfig(authority, url);
  writeFileSync(kubeconfigPath, JSON.stringify(kubeconfig), { mode: 0o600 });
  return {
    api,
    url,
    kubeconfigPath,
    authority,
    tokenKey,
    async close() {
      await api.close();
      await backend.close();
    },
  };
}

function log(level: string): (message: string, fields?: Record<string, unknown>) => void {
  return (message, fields) => {
    process.stderr.write(`${JSON.stringify({ level, message, ...fields })}\n`);
  };
}

const standardErrorLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: log("warn"),
  error: log("error"),
};

if (import.meta.main) {
  const { values } = parseArgs({ options: servingFlags });
  const running = await startApiOnly(servingOptions(values, "api"));
  process.stdout.write(`${JSON.stringify({ url: running.url, kubeconfig: running.kubeconfigPath })}\n`);
  process.once("SIGTERM", () => void running.close().then(() => process.exit(0)));
  process.once("SIGINT", () => void running.close().then(() => process.exit(0)));
}
