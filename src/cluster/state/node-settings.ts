/**
 * Reads and writes `node-settings.json`, through which `trivet up` passes settings to the node. The node reads the file
 * whenever it needs a value (to register, issue a certificate or pull an image), so most changes need neither a restart
 * nor a file watch.
 */
import { join } from "node:path";
import * as v from "valibot";
import { FatalError } from "#lib/base/errors.ts";
import { InvalidDataError, validate } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import type { JsonObject } from "#lib/base/json.ts";
import { hasParsedType, type ValuesOf } from "#kube/config-file/shapes.ts";
import { apiServerSettings } from "./settings/api-server.ts";
import { nodeSettings } from "./settings/node.ts";

type Declared = typeof nodeSettings;
type Values = ValuesOf<Declared>;
/** A setting with a default always has a value. */
export type NodeSettings = Values & {
  [Key in keyof Declared as Declared[Key] extends { default: unknown } ? Key : never]: NonNullable<
    Values[Key]
  >;
} & { registryLogins: Stored["registryLogins"] };

const registryLoginSchema = v.object({
  /** containerd sends the credentials only to this host. */
  serverAddress: v.string(),
  username: v.string(),
  password: v.string(),
  identityToken: v.exactOptional(v.string()),
});
export type RegistryLogin = v.InferOutput<typeof registryLoginSchema>;

const storedSchema = v.looseObject({
  /** Credentials for each registry and its mirrors, keyed by the registry in the image name. */
  registryLogins: v.record(v.string(), v.array(registryLoginSchema)),
  apiServer: v.looseObject({}),
});
type Stored = v.InferOutput<typeof storedSchema>;

export function readNodeSettings(dataDir: string): NodeSettings {
  const stored = readStored(dataDir);
  const values = Object.entries(nodeSettings).map(([key, setting]) => {
    const [parent, field] = locate(stored, key);
    return [key, parent[field] ?? setting.default];
  });
  return { ...Object.fromEntries(values), registryLogins: stored.registryLogins };
}

/** An undefined value restores the default. The fields of other releases are preserved. */
export function updateNodeSettings(dataDir: string, change: Partial<NodeSettings>): void {
  const stored = readStored(dataDir);
  for (const [key, value] of Object.entries(change)) {
    const [parent, field] = locate(stored, key);
    parent[field] = value;
  }
  validateTypes(stored);
  writeFileAtomicSync(settingsPath(dataDir), `${JSON.stringify(stored, undefined, 2)}\n`);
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

function readStored(dataDir: string): Stored {
  const path = settingsPath(dataDir);
  const text = readIfExists(path) ?? "{}";
  try {
    const stored = validate(storedSchema, { registryLogins: {}, apiServer: {}, ...JSON.parse(text) }, path);
    validateTypes(stored);
    return stored;
  } catch (cause) {
    const remedy = 'remove it and applied-config.json in the same directory, then run "trivet up"';
    throw new FatalError("badDataDir", `${path} is corrupt: ${remedy}`, { cause });
  }
}

/** The file has the API server's settings under their own names in `apiServer`, and the others in camel case. */
function locate(stored: Stored, key: string): [parent: JsonObject, field: string] {
  if (key in apiServerSettings) return [stored.apiServer, key];
  return [stored, key.replaceAll(/-(.)/g, (_, letter: string) => letter.toUpperCase())];
}

/** Limits are not checked, because the node must start with any value that another release accepted. */
function validateTypes(stored: Stored): void {
  for (const [key, { shape }] of Object.entries(nodeSettings)) {
    const [parent, field] = locate(stored, key);
    if (!hasParsedType(shape.schema, parent[field]))
      throw new InvalidDataError(`${field} has the wrong type`);
  }
}

function settingsPath(dataDir: string): string {
  return join(dataDir, "node-settings.json");
}
