/**
 * Reads and writes `node-settings.json`, through which `trivet up` passes settings to the node. The node reads the file
 * whenever it needs a value (to register, issue a certificate or pull an image), so most changes need neither a restart
 * nor a file watch.
 */
import { join } from "node:path";
import * as v from "valibot";
import { FatalError } from "#lib/base/errors.ts";
import { validate } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { nodeTaintSchema } from "./node-taints.ts";

const apiServerFlagsSchema = v.object({
  "authentication-config": v.exactOptional(v.string()),
  "authentication-token-webhook-config-file": v.exactOptional(v.string()),
  "authentication-token-webhook-version": v.exactOptional(v.picklist(["v1", "v1beta1"])),
  /** The TTL in seconds. */
  "authentication-token-webhook-cache-ttl": v.exactOptional(v.number()),
  "enable-bootstrap-token-auth": v.exactOptional(v.boolean()),
  "service-account-extend-token-expiration": v.exactOptional(v.boolean()),
  "authorization-config": v.exactOptional(v.string()),

  "audit-policy-file": v.exactOptional(v.string()),
  "audit-log-path": v.exactOptional(v.string()),
  "audit-log-maxage": v.exactOptional(v.number()),
  "audit-log-maxbackup": v.exactOptional(v.number()),
  "audit-log-maxsize": v.exactOptional(v.number()),
  "audit-webhook-config-file": v.exactOptional(v.string()),
  "audit-webhook-mode": v.exactOptional(v.picklist(["batch", "blocking", "blocking-strict"])),

  "encryption-provider-config": v.exactOptional(v.string()),
  "encryption-key-file": v.exactOptional(v.string()),
});
export type ApiServerFlags = v.InferOutput<typeof apiServerFlagsSchema>;

const registryLoginSchema = v.object({
  /** containerd sends the credentials only to this host. */
  serverAddress: v.string(),
  username: v.string(),
  password: v.string(),
  identityToken: v.exactOptional(v.string()),
});
export type RegistryLogin = v.InferOutput<typeof registryLoginSchema>;

const runtimeSchema = v.object({
  program: v.exactOptional(v.string()),
  type: v.exactOptional(v.string()),
  options: v.exactOptional(v.record(v.string(), v.string())),
});

const nodeSettingsSchema = v.object({
  labels: v.record(v.string(), v.string()),
  taints: v.array(nodeTaintSchema),
  tlsSans: v.array(v.string()),
  /** The endpoint at which nodes on other networks reach this node. It is read only at startup. */
  wireguardEndpoint: v.optional(v.string()),
  /** Credentials for each registry and its mirrors, keyed by the registry in the image name. */
  registryLogins: v.record(v.string(), v.array(registryLoginSchema)),
  /** Runtimes by RuntimeClass handler. They are read only at startup. */
  runtimes: v.exactOptional(v.record(v.string(), runtimeSchema)),
  /** This field and the following ones are read only at startup. */
  secondAddress: v.optional(v.string()),
  mtu: v.optional(v.number()),
  localhostNodePorts: v.optional(v.boolean()),
  kubeletConfig: v.optional(v.string()),
  apiServer: v.exactOptional(apiServerFlagsSchema),
});
export type NodeSettings = v.InferOutput<typeof nodeSettingsSchema>;

export function readNodeSettings(dataDir: string): NodeSettings {
  const path = settingsPath(dataDir);
  const text = readIfExists(path) ?? "{}";
  try {
    const defaults = { labels: {}, taints: [], tlsSans: [], registryLogins: {} };
    return validate(nodeSettingsSchema, { ...defaults, ...JSON.parse(text) }, path);
  } catch (cause) {
    const remedy = 'remove it and applied-config.json in the same directory, then run "trivet up"';
    throw new FatalError("badDataDir", `${path} is corrupt: ${remedy}`, { cause });
  }
}

/** containerd's name for the entry that applies to every registry without an entry of its own. */
export const defaultRegistryEntry = "_default";

const dockerHubApiHost = "registry-1.docker.io";
const dockerHubHosts = [
  "docker.io",
  "index.docker.io",
  dockerHubApiHost,
  "registry.docker.io",
  "registry.hub.docker.com",
  "hub.docker.com",
];

/** Includes the logins for the registry's mirrors. A login for one of Docker Hub's host names applies to all of them. */
export function readRegistryLogins(dataDir: string, registry: string): RegistryLogin[] {
  const { registryLogins } = readNodeSettings(dataDir);
  const own = registryLogins[registry] ?? registryLogins[defaultRegistryEntry] ?? [];
  if (!dockerHubHosts.includes(registry)) return own;
  // containerd sends a login only to the host that it names.
  const serverAddress = `https://${registry === "docker.io" ? dockerHubApiHost : registry}`;
  const ofAliases = dockerHubHosts
    .flatMap((host) => (host === registry ? [] : (registryLogins[host] ?? [])))
    .filter((login) => dockerHubHosts.includes(new URL(login.serverAddress).host));
  return [...own, ...ofAliases.map((login) => ({ ...login, serverAddress }))];
}

export function updateNodeSettings(dataDir: string, change: Partial<NodeSettings>): void {
  const changed = { ...readNodeSettings(dataDir), ...change };
  writeFileAtomicSync(settingsPath(dataDir), `${JSON.stringify(changed, undefined, 2)}\n`);
}

function settingsPath(dataDir: string): string {
  return join(dataDir, "node-settings.json");
}
