/** Converts the registries.yaml of k3s into containerd's per-registry files and the node's pull credentials. */
import type { ConfigFile } from "#kube/config-file/input-file.ts";
import { defaultRegistryEntry } from "#cluster/state/node-settings.ts";
import type { RegistryLogin } from "#cluster/state/node-settings.ts";
import { endpointUrl, parseK3sRegistries, registryNameOf } from "./k3s-registries-format.ts";
import type { K3sConfig, K3sMirror } from "./k3s-registries-format.ts";
import { entryOfMirror, renderFiles } from "./registry-hosts.ts";
import type { RegistryHost, Server } from "./registry-hosts.ts";

type K3sServer = Server & { logins: RegistryLogin[] };

/** Reads the certificates that the file names, and changes nothing. */
export function k3sRegistryHosts(file: ConfigFile, warn: (text: string) => void): RegistryHost[] {
  const { mirrors = {}, configs = {} } = parseK3sRegistries(file, warn);
  if (configs["*"]?.auth !== undefined)
    warn(`${file.path}: ignoring the login for "*", which any registry could request: list it by host`);
  for (const [name, { auth = {}, tls = {} }] of Object.entries(configs)) {
    if ("password" in auth && !("username" in auth))
      warn(`${file.path}: ignoring the password for ${name}, which has no username`);
    if ("cert_file" in tls !== "key_file" in tls)
      throw new Error(`${file.path}: ${name} needs both cert_file and key_file`);
  }
  return Object.keys({ ...mirrors, ...configs }).map((name) => {
    const config = configs[name];
    // As in k3s, any setting of its own exempts a registry from the mirrors of "*".
    const hasSettings = mirrors[name]?.endpoint?.length || config?.auth || config?.tls;
    const servers = mirrorServers(mirrors[hasSettings ? name : "*"] ?? {}, configs);
    const upstream = serverAt(name === "*" ? "" : endpointUrl(name)!.origin, config);
    return {
      host: name === "*" ? defaultRegistryEntry : name,
      files: renderFiles(upstream, servers),
      logins: [...servers, upstream].flatMap(({ logins }) => logins),
    };
  });
}

function mirrorServers(
  { endpoint = [], rewrite = "" }: K3sMirror,
  configs: Record<string, K3sConfig>,
): K3sServer[] {
  return endpoint.map((url) => {
    const { origin, host, pathname } = url;
    const apiRoot = (pathname.replace(/\/+$/, "") || "/v2") + rewrite;
    const config = configs[registryNameOf(host)] ?? entryOfMirror(configs, url);
    return { ...serverAt(origin + apiRoot, config), isApiRoot: apiRoot !== "/v2" };
  });
}

function serverAt(url: string, { auth, tls = {} }: K3sConfig = {}): K3sServer {
  return {
    url,
    registry: {
      ...(tls.ca_file && { "ca-file": tls.ca_file }),
      ...(tls.cert_file && { "cert-file": tls.cert_file }),
      ...(tls.key_file && { "key-file": tls.key_file }),
      "skip-verify": tls.insecure_skip_verify ?? false,
    },
    logins: url === "" ? [] : loginsFor(url, auth),
  };
}

/** The order of precedence is containerd's. */
function loginsFor(
  serverAddress: string,
  { username, password = "", identity_token: identityToken, auth }: K3sConfig["auth"] = {},
): RegistryLogin[] {
  if (username !== undefined) return [{ serverAddress, username, password }];
  if (identityToken !== undefined) return [{ serverAddress, username: "", password: "", identityToken }];
  if (auth === undefined) return [];
  const colon = auth.indexOf(":");
  return [{ serverAddress, username: auth.slice(0, colon), password: auth.slice(colon + 1) }];
}
