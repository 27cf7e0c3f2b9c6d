/** Parses kubeconfig files (v1 Config, YAML or JSON) into transport options. */
import { readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { FatalError } from "#lib/base/errors.ts";
import { yamlPackage } from "#kube/config-file/yaml-package.ts";
import type { HttpsTransportOptions } from "./https-transport.ts";

export interface Kubeconfig {
  transport: HttpsTransportOptions;
  server: string;
  /** The context's namespace, or "default" if it has none. */
  namespace: string;
  context: string;
  user: string;
  cluster: string;
  /** The server URL of every cluster in the file, by cluster name. */
  servers: Record<string, string>;
}

interface Named<T> {
  name: string;
  cluster?: T;
  context?: T;
  user?: T;
}

interface ConfigFile {
  "current-context"?: string;
  clusters?: Named<Record<string, unknown>>[];
  contexts?: Named<{ cluster: string; user: string; namespace?: string }>[];
  users?: Named<Record<string, unknown>>[];
}

export function readKubeconfig(path: string, contextName?: string): Kubeconfig {
  let text: string;
  try {
    text = readFileSync(path, "utf8");
  } catch (error) {
    throw new FatalError("badDataDir", `failed to read kubeconfig ${path}`, { cause: error });
  }
  return parseKubeconfig(text, dirname(resolve(path)), contextName);
}

/** Relative file paths in the kubeconfig are resolved against `directory`. */
export function parseKubeconfig(text: string, directory: string, contextName?: string): Kubeconfig {
  const config = yamlPackage().parse(text) as ConfigFile | null;
  const name = contextName ?? config?.["current-context"] ?? config?.contexts?.[0]?.name ?? "";
  const context = config?.contexts?.find((each) => each.name === name)?.context;
  if (context === undefined) throw new FatalError("badDataDir", `the kubeconfig has no context "${name}"`);
  const cluster = config?.clusters?.find((each) => each.name === context.cluster)?.cluster;
  if (cluster === undefined)
    throw new FatalError("badDataDir", `the kubeconfig has no cluster "${context.cluster}"`);
  const user = config?.users?.find((each) => each.name === context.user)?.user ?? {};
  const readDataOrFile = (section: Record<string, unknown>, field: string): Uint8Array | undefined => {
    const data = section[`${field}-data`];
    if (typeof data === "string" && data !== "") return Buffer.from(data, "base64");
    const file = section[field];
    return typeof file === "string" && file !== "" ? readFileSync(resolve(directory, file)) : undefined;
  };
  const ca = readDataOrFile(cluster, "certificate-authority");
  const cert = readDataOrFile(user, "client-certificate");
  const key = readDataOrFile(user, "client-key");
  const token = tokenOf(user, directory);
  const serverName = cluster["tls-server-name"];
  const server = typeof cluster["server"] === "string" ? cluster["server"] : "";
  return {
    transport: {
      endpoints: [server],
      ...(ca === undefined ? {} : { ca }),
      ...(cert === undefined ? {} : { cert }),
      ...(key === undefined ? {} : { key }),
      ...(token === undefined ? {} : { token }),
      ...(typeof serverName === "string" ? { serverName } : {}),
      ...(cluster["insecure-skip-tls-verify"] === true ? { insecureSkipVerify: true } : {}),
    },
    server,
    namespace: context.namespace ?? "default",
    context: name,
    user: context.user,
    cluster: context.cluster,
    servers: Object.fromEntries(
      config!.clusters!.map((each) => [each.name, String(each.cluster?.["server"])]),
    ),
  };
}

function tokenOf(user: Record<string, unknown>, directory: string): string | (() => string) | undefined {
  const file = user["tokenFile"];
  if (typeof file === "string" && file !== "")
    return () => readFileSync(resolve(directory, file), "utf8").trim();
  const token = user["token"];
  return typeof token === "string" && token !== "" ? token : undefined;
}
