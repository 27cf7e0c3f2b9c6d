/**
 * Converts the `registries` setting into containerd's per-registry files (see containerd's hosts.md) and the
 * node's pull credentials. A mirror takes its CA and credentials from the entry for its own host.
 */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync, readdirSync, rmdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import type { RegistryLogin } from "#cluster/state/node-settings.ts";
import { readInput } from "#kube/config-file/input-file.ts";
import { readSecret } from "./input-files.ts";
import type { Settings } from "./settings.ts";

type Registries = NonNullable<Settings["registries"]>;
type Registry = Registries[string];

export interface RegistryHost {
  host: string;
  /** File contents by name, in write order. Empty if containerd's defaults are sufficient. */
  files: Record<string, string>;
  logins: RegistryLogin[];
}

const hostsFile = "hosts.toml";
const header = '# Written by "trivet up" from the setting "registries".\n';
const pemName = /^trivet-\d+-\w+\.pem$/;

export function registryHosts(registries: Registries, warn: (text: string) => void): RegistryHost[] {
  return Object.entries(registries).map(([host, registry]) => {
    const scheme = registry["plain-http"] ? "http" : "https";
    const upstream = { url: `${scheme}://${host === "docker.io" ? "registry-1.docker.io" : host}`, registry };
    const mirrors = (registry.mirrors ?? []).map((url) => ({
      url,
      registry: entryOfMirror(registries, new URL(url)) ?? {},
    }));
    const logins = [...mirrors, upstream].flatMap(({ url, registry: { username, "password-file": file } }) =>
      username === undefined || file === undefined
        ? []
        : [{ serverAddress: url, username, password: readSecret(file, warn) }],
    );
    const isLoginOnly = Object.keys(registry).every((key) => ["username", "password-file"].includes(key));
    return { host, files: isLoginOnly ? {} : renderFiles(upstream, mirrors), logins };
  });
}

/** A parsed URL omits its default port, which the entry's key may have. */
export function entryOfMirror<T>(entries: Record<string, T>, { protocol, host }: URL): T | undefined {
  return entries[host] ?? entries[`${host}:${protocol === "https:" ? 443 : 80}`];
}

/** Throws if writing would replace a hosts.toml that Trivet did not create. */
export function requireNoForeignFiles(dataDir: string, hosts: readonly RegistryHost[]): void {
  for (const { host, files } of hosts) {
    const path = join(hostsRoot(dataDir), host, hostsFile);
    if (hostsFile in files && readIfExists(path)?.startsWith(header) === false)
      throw new Error(`${path} already configures ${host}: remove that file, or this entry`);
  }
}

/** Writes the files, which containerd reads on each pull, and deletes the files of removed registries. */
export function writeRegistryHosts(dataDir: string, hosts: readonly RegistryHost[]): void {
  const root = hostsRoot(dataDir);
  for (const { host, files } of hosts)
    for (const [name, content] of Object.entries(files)) writeFileAtomicSync(join(root, host, name), content);
  for (const entry of existsSync(root) ? readdirSync(root, { withFileTypes: true }) : []) {
    const directory = join(root, entry.name);
    if (!entry.isDirectory() || !readIfExists(join(directory, hostsFile))?.startsWith(header)) continue;
    const desired = hosts.find(({ host }) => host === entry.name)?.files ?? {};
    const written = [...readdirSync(directory).filter((name) => pemName.test(name)), hostsFile];
    for (const name of written) if (!(name in desired)) rmSync(join(directory, name));
    // Even an empty directory would shadow the one with the same name in /etc/containerd/certs.d.
    if (readdirSync(directory).length === 0) rmdirSync(directory);
  }
}

function hostsRoot(dataDir: string): string {
  return join(dataDir, "containerd", "certs.d");
}

export interface Server {
  /** Empty for the upstream of the default entry, which is the registry in the image's name. */
  url: string;
  registry: Registry;
  /** Set if the URL's path is the API root, even without "/v2/". */
  isApiRoot?: boolean;
}

/** Returns a registry's hosts.toml, and copies of the certificates and keys that the file refers to. */
export function renderFiles(upstream: Server, mirrors: readonly Server[]): Record<string, string> {
  const quote = JSON.stringify;
  const files: Record<string, string> = {};
  const copy = (path: string | undefined, kind: "certificate" | "key"): string | undefined => {
    if (path === undefined) return undefined;
    const name = `trivet-${Object.keys(files).length}-${kind}.pem`;
    files[name] = readPem(path, kind);
    return name;
  };
  const tlsLines = ({ registry }: Server): string[] => {
    const ca = copy(registry["ca-file"], "certificate");
    const client = [copy(registry["cert-file"], "certificate"), copy(registry["key-file"], "key")];
    return [
      ...(ca === undefined ? [] : [`ca = ${quote(ca)}`]),
      ...(client.includes(undefined) ? [] : [`client = ${quote([client])}`]),
      ...(registry["skip-verify"] ? ["skip_verify = true"] : []),
    ];
  };
  const lines = [
    ...(upstream.url === "" ? [] : [`server = ${quote(upstream.url)}`]),
    ...tlsLines(upstream),
    // containerd 1.6 rejects a file without a host table.
    "[host]",
    ...[...new Map(mirrors.map((each) => [each.url, each])).values()].flatMap((mirror) => [
      `[host.${quote(mirror.url)}]`,
      'capabilities = ["pull", "resolve"]',
      // A Harbor or Artifactory proxy project has a path below the API root.
      ...(mirror.isApiRoot || new URL(mirror.url).pathname.includes("/v2/") ? ["override_path = true"] : []),
      ...tlsLines(mirror),
    ]),
  ];
  return { ...files, [hostsFile]: `${header}${lines.join("\n")}\n` };
}

function readPem(path: string, kind: "certificate" | "key"): string {
  const text = readInput(path);
  try {
    if (kind === "key") createPrivateKey(text);
    else new X509Certificate(text);
    return text;
  } catch (cause) {
    throw new Error(`${path} is not a valid PEM ${kind}`, { cause });
  }
}
