/**
 * Starts the Kubernetes API server of a control-plane node. Wires it to the node's datastore member (`replica`), the
 * node's certificates and the management routes under /trivet/v1/ that the `trivet` CLI calls, and opens its port.
 */
import { auditAuthorsRoute, startNodeAudit } from "#apiserver/audit/node-audit.ts";
import { backupSecrets, encryptionRoutes, encryptionWarnings } from "#apiserver/encryption/node-routes.ts";
import { tlsAgentDialer } from "#apiserver/server/agent-dialer.ts";
import type { ApiServerOptions } from "#apiserver/server/options.ts";
import { controllersUser } from "#apiserver/auth/own-identities.ts";
import { createApiServer } from "#apiserver/server/server.ts";
import type { ApiServer } from "#apiserver/server/server.ts";
import { checkLastCopies } from "#storage/replication/eviction.ts";
import { managementRoutes, statusRoute } from "#cluster/membership/management.ts";
import { NodeConnections } from "#cluster/pki/node-connections.ts";
import { clusterTls } from "#cluster/pki/renewal.ts";
import { createEpochRoute } from "#cluster/membership/epoch-route.ts";
import { createCheckInRoute } from "#cluster/rotation/check-in/route.ts";
import { createBackupRoute } from "#cluster/recovery/backup.ts";
import type { BackupOptions } from "#cluster/recovery/backup.ts";
import { createRecoveryRoute } from "#cluster/recovery/recovery.ts";
import { tokenIssuer } from "#cluster/state/identity.ts";
import { networkPolicyWarnings } from "#apiserver/admission/network-policy/plugin.ts";
import { trivetConfigMaps } from "#apiserver/admission/trivet-config-maps.ts";
import { undoManager } from "#ops/undo/plan/step.ts";
import { admissionWarnings } from "#kube/contracts/admission-plugins.ts";
import { allKinds } from "#kube/kinds/all.ts";
import { wildcardAddress } from "#kube/kinds/ip-families.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { formatExposition } from "#lib/base/exposition.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import type { DeclaredRoute, HttpHandler, HttpUser } from "#lib/base/http.ts";
import { version } from "#lib/base/version.ts";
import type { VerifyNode } from "#lib/tls/server.ts";
import { createApiFiles, startNodeEncryption, startNodeAuthentication } from "./api-flags.ts";
import type { ApiFiles } from "./api-flags.ts";
import { frontProxyOf, listenWithCurrentKeys, tokenKeysOf } from "./api-trust.ts";
import { configMapRules } from "./config-map-rules.ts";
import type { ControlPlaneContext, StartupPhase } from "./context.ts";
import { managementOptions } from "./management.ts";
import { cronJobZone } from "./cron-job-zone.ts";
import { createComponentClient } from "./metrics.ts";
import { settingsWarnings } from "./settings-warnings.ts";
import { nodePortRangeOf } from "./own-ports.ts";

export type NodeApi = Awaited<ReturnType<typeof startApiServer>>;

/** The timeout is short, because new connections to the API server's virtual IP wait during the drain. */
const drainTimeoutMs = 500;

/** Does not wait for a datastore quorum. Discovery requests wait for `addonsStarted`, because add-ons add resources. */
export async function startApiServer(
  node: ControlPlaneContext,
  phase: () => StartupPhase,
  addonsStarted: Promise<void>,
) {
  const { dataDir, identity, replica, lifecycle, logger } = node;
  const verifyNode = lifecycle.add("node connections", new NodeConnections(replica.backend)).verify;
  node.mesh?.verifyNodesWith(verifyNode);
  const files = createApiFiles(node, () => phase().services?.client);
  lifecycle.add("configuration reloader", files.reloader);
  const encryption = lifecycle.add("encryption", await startNodeEncryption(node, files));
  const rules = configMapRules(() => server.registry, identity.settings.clusterDomain);
  const cluster = managementOptions(node, phase, async () => [
    ...encryptionWarnings(encryption, server.registry),
    ...admissionWarnings(identity.name, files.flags["disable-admission-plugins"]),
    ...(await settingsWarnings(server.registry, rules)),
  ]);
  const audit = await startNodeAudit(dataDir, files, () => server.registry, logger);
  lifecycle.add("audit log", audit.auditor);
  const secrets = backupSecrets(node.currentPki, encryption);
  const backup: BackupOptions = {
    replica,
    node: identity.name,
    version,
    secrets,
    settings: identity.settings,
    nowMs: () => systemClock.nowMs(),
  };
  const adminClient = () => createComponentClient(asUser(controllersUser, server.handler));
  const server: ApiServer = createApiServer({
    ...nodeOptions(node, files, verifyNode),
    backend: encryption.backend,
    auditor: audit.auditor,
    loadMemberTokens: async () =>
      (await import("./member-tokens.ts")).memberTokens(() => node.currentPki.pki.apiClient.key, systemClock),
    configuredAuth: await startNodeAuthentication(files, tokenIssuer(identity.settings), node),
    resourcesAdded: addonsStarted,
    extraAdmission: [
      ...(node.apiOnly ? [] : [cronJobZone(() => server.registry, adminClient)]),
      trivetConfigMaps(rules, undoManager),
      networkPolicyWarnings(() => server.registry, { hasExternalCni: identity.settings.cni === "none" }),
    ],
    checkEviction: checkLastCopies,
    extraRoutes: [
      ...managementRoutes(cluster),
      createCheckInRoute(node.currentPki, cluster),
      createEpochRoute(replica.backend),
      createBackupRoute(backup),
      ...encryptionRoutes(encryption),
      createRecoveryRoute(replica),
      auditAuthorsRoute(audit),
      usersRoute(node, (request) => server.handler(request)),
    ],
    extraMetrics: async () =>
      formatExposition([...files.reloader.families(), encryption.transformer.family()]) +
      formatExposition(phase().services?.addons.metrics() ?? []) +
      (phase().services?.backups?.metrics() ?? "") +
      (await replica
        .metrics()
        .catch((error: unknown) => `# failed to read datastore metrics: ${String(error)}\n`)),
    ...(encryption.config && { kmsProblems: encryption.config.problems }),
  });
  const host = node.apiOnly ? "127.0.0.1" : wildcardAddress(identity.settings.serviceCidr);
  const listener = await listenWithCurrentKeys(server, { host, port: node.apiPort }, node);
  lifecycle.add("API server", server);
  return {
    server,
    listener,
    files,
    encryption,
    secrets,
    verifyNode,
    url: `https://${joinHostPort(node.apiOnly ? "127.0.0.1" : identity.address, listener.address.port)}`,
    adminHandler: asUser(controllersUser, server.handler),
    statusRoute: statusRoute(cluster),
    /** Closes the port gracefully. In-process callers are still served. */
    drain: () => listener.drain(drainTimeoutMs),
  };
}

export function asUser(user: HttpUser, handler: HttpHandler): HttpHandler {
  return (request) => handler({ ...request, user });
}

function usersRoute({ replica, currentPki }: ControlPlaneContext, api: HttpHandler): DeclaredRoute {
  const isRotatingKeys = (): boolean => currentPki.pki.trust.position.phase !== "done";
  const options = { backend: replica.backend, api, nowMs: () => systemClock.nowMs(), isRotatingKeys };
  return {
    path: "/trivet/v1/users",
    methods: ["GET", "POST", "DELETE"],
    access: "administrators",
    handler: async (request) => (await import("#cluster/users/route.ts")).serveUsers(options, request),
  };
}

function nodeOptions(
  node: ControlPlaneContext,
  { flags }: ApiFiles,
  verifyNode: VerifyNode,
): Omit<ApiServerOptions, "backend"> {
  const { identity, currentPki: certificates, replica } = node;
  const agentDialer = tlsAgentDialer(() => clusterTls(certificates.pki, "apiClient"), verifyNode);
  certificates.onChange(agentDialer.closeUntrusted);
  return {
    kinds: allKinds,
    clock: systemClock,
    random: systemRandom,
    logger: node.logger,
    verifyNode,
    serviceAccounts: {
      issuer: tokenIssuer(identity.settings),
      extendsExpiration: flags["service-account-extend-token-expiration"],
      ...tokenKeysOf(certificates.pki.trust),
    },
    serviceCidr: identity.settings.serviceCidr,
    nodePorts: nodePortRangeOf(identity),
    enabledAdmission: flags["enable-admission-plugins"],
    disabledAdmission: flags["disable-admission-plugins"],
    hasControllers: !node.apiOnly,
    advertise: { address: identity.address, port: node.apiPort },
    // Lets calls to webhooks and aggregated APIs avoid endpoints on unreachable nodes.
    machines: node.machines,
    onMembers: (callback) => replica.onStatus(callback),
    frontProxy: frontProxyOf(certificates, replica.backend),
    // Connects to kubelets, for example for logs and exec.
    agentDialer,
  };
}
