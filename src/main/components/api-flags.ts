/**
 * Sets up authentication and encryption at rest for a control-plane node's API server, from its kube-apiserver-style
 * flags. The configuration files that the flags name are reloaded when they change.
 */
import type { ConfiguredAuth } from "#apiserver/auth/access.ts";
import { startEncryption } from "#apiserver/encryption/encryption.ts";
import type { Encryption } from "#apiserver/encryption/encryption.ts";
import { KeyFiles } from "#apiserver/encryption/own/key-files.ts";
import { ConfigReloader } from "#kube/config-file/reloader.ts";
import type { ReloaderOptions } from "#kube/config-file/reloader.ts";
import type { EventRecorder } from "#kube/client/event-recorder.ts";
import { createEventRecorder } from "#kube/client/event-recorder.ts";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import type { Client } from "#kube/client/types.ts";
import type { NodeSettings } from "#cluster/state/node-settings.ts";
import { readNodeSettings } from "#cluster/state/node-settings.ts";
import type { ControlPlaneContext, NodeContext } from "./context.ts";

export interface ApiFiles {
  flags: NodeSettings;
  reloader: ConfigReloader;
  /** Records an Event on the Node. */
  onEvent: ReloaderOptions["onEvent"];
}

/** Creates the configuration reloader. Reloads are recorded as Node Events once `currentClient` returns a client. */
export function createApiFiles(
  { dataDir, identity, logger }: NodeContext,
  currentClient: () => Client | undefined,
): ApiFiles {
  const node = identity.name;
  let recorder: EventRecorder | undefined;
  const onEvent: ApiFiles["onEvent"] = (type, reason, message) => {
    const client = currentClient();
    recorder ??=
      client && createEventRecorder({ client, clock, logger, component: "kube-apiserver", host: node });
    recorder?.event({ apiVersion: "v1", kind: "Node", name: node, uid: node }, type, reason, message);
  };
  const reloader = new ConfigReloader({ clock, logger, node, onEvent });
  return { flags: readNodeSettings(dataDir), reloader, onEvent };
}

/** The flags have kube-apiserver's defaults. If none is set, the authentication code is not loaded. */
export async function startNodeAuthentication(
  { flags, reloader }: ApiFiles,
  issuer: string,
  { currentPki, logger }: ControlPlaneContext,
): Promise<ConfiguredAuth | undefined> {
  const {
    "authentication-token-webhook-config-file": kubeconfig,
    "authentication-token-webhook-version": version,
    "authentication-token-webhook-cache-ttl": cacheSeconds,
  } = flags;
  // A key rotation deletes the bootstrap tokens only after it has retired the other credentials.
  const areTokensValid = () => !["retire", "rekey"].includes(currentPki.pki.trust.position.phase);
  const settings = {
    authenticationFile: flags["authentication-config"],
    authorizationFile: flags["authorization-config"],
    bootstrapTokens: flags["enable-bootstrap-token-auth"] ? areTokensValid : undefined,
    webhook: kubeconfig === undefined ? undefined : { kubeconfig, version, cacheMs: cacheSeconds * 1000 },
  };
  if (!Object.values(settings).some(Boolean)) return undefined;
  const { startConfiguredAuth } = await import("#apiserver/auth/configured/configured-auth.ts");
  return startConfiguredAuth(settings, { issuer, reloader, clock, logger });
}

export function startNodeEncryption(
  { dataDir, identity, replica, currentPki, logger }: ControlPlaneContext,
  files: ApiFiles,
): Promise<Encryption> {
  return startEncryption({
    backend: replica.backend,
    files: new KeyFiles(dataDir, files.flags["encryption-key-file"]),
    configPath: files.flags["encryption-provider-config"],
    reloader: files.reloader,
    node: identity.name,
    trust: () => currentPki.pki.trust,
    // Only the first node of a new cluster has no `grant`, the leader's response to a join request.
    isFounder: identity.state === "creating" && identity.grant === undefined,
    // Witnesses are datastore members without an API server.
    controlPlane: async () =>
      (await replica.members()).filter(({ witness }) => !witness).map(({ name }) => name),
    clock,
    logger,
  });
}
