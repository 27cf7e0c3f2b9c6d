/** Reads a kubeconfig that another tool wrote, and obtains its credentials. Errors never quote the file's values. */
import type { AgentOptions } from "node:https";
import { dirname, resolve } from "node:path";
import * as v from "valibot";
import { errorMessage } from "#lib/base/errors.ts";
import { parseJson, validate } from "#lib/base/validate.ts";
import { run } from "#lib/host/subprocess.ts";
import { urlOf } from "#kube/client/https-session.ts";
import { parseKubeconfig } from "#kube/client/kubeconfig.ts";
import { readInput } from "#kube/config-file/input-file.ts";
import { readYaml } from "#kube/config-file/yaml-text.ts";

export interface KubeconfigChoice {
  path: string;
  /** Defaults to the current context. */
  context?: string | undefined;
}

export interface SourceAccess {
  /** May have a path, as Rancher's URLs do. */
  server: URL;
  proxyUrl: string | undefined;
  /** Runs the credential plugin, if there is one. */
  credentials(): Promise<{ tls: AgentOptions; headers: Record<string, string> }>;
}

class KubeconfigError extends Error {
  override name = "KubeconfigError";
}

const text = v.nullish(v.string());
const plugin = v.object({
  apiVersion: v.string(),
  command: v.string(),
  args: v.nullish(v.array(v.string())),
  env: v.nullish(v.array(v.object({ name: v.string(), value: text }))),
});
const userSchema = v.object({
  username: text,
  password: text,
  as: text,
  exec: v.nullish(plugin),
  "auth-provider": v.nullish(v.object({ config: v.nullish(v.object({ "id-token": text })) })),
});
const fileSchema = v.object({
  "current-context": text,
  clusters: v.array(
    v.object({ name: v.string(), cluster: v.object({ server: v.string(), "proxy-url": text }) }),
  ),
  contexts: v.array(v.object({ name: v.string(), context: v.object({ cluster: v.string() }) })),
  users: v.nullish(v.array(v.object({ name: v.string(), user: v.nullish(userSchema) }))),
});
const execCredential = v.object({
  status: v.object({ token: text, clientCertificateData: text, clientKeyData: text }),
});

export function readSourceKubeconfig({ path, context }: KubeconfigChoice): SourceAccess {
  try {
    return parse(readInput(path, { invoker: true, groups: true }).replaceAll(/\r\n?/g, "\n"), path, context);
  } catch (cause) {
    throw new KubeconfigError(`failed to read the source's kubeconfig: ${errorMessage(cause)}`, { cause });
  }
}

function parse(content: string, path: string, context: string | undefined): SourceAccess {
  const file = validate(fileSchema, readYaml(content, path).value, path);
  const directory = dirname(resolve(path));
  const names = file.contexts.map(({ name }) => name);
  const contextName = context || file["current-context"] || (names.length === 1 ? names[0] : undefined);
  if (contextName === undefined)
    throw new Error(
      `${path} has no current context: run "kubectl config use-context" with one of ${names.join(", ")}`,
    );
  const chosen = parseKubeconfig(content, directory, contextName);
  const { ca, cert, key, token, serverName, insecureSkipVerify } = chosen.transport;
  const user = file.users?.find(({ name }) => name === chosen.user)?.user ?? {};
  const cluster = file.clusters.find(({ name }) => name === chosen.cluster)?.cluster;
  return {
    server: urlOf(chosen.server),
    proxyUrl: cluster?.["proxy-url"] ?? undefined,
    async credentials() {
      const issued = user.exec ? await runPlugin(user.exec, directory, chosen.server) : {};
      const bearer = issued.token ?? textOf(token) ?? user["auth-provider"]?.config?.["id-token"];
      const basic =
        user.username && `Basic ${Buffer.from(`${user.username}:${user.password ?? ""}`).toString("base64")}`;
      const authorization = bearer ? `Bearer ${bearer}` : basic;
      return {
        tls: {
          ca: textOf(ca),
          cert: issued.clientCertificateData ?? textOf(cert),
          key: issued.clientKeyData ?? textOf(key),
          rejectUnauthorized: insecureSkipVerify !== true,
          ...(serverName && { servername: serverName }),
        },
        headers: { ...(authorization && { authorization }), ...(user.as && { "impersonate-user": user.as }) },
      };
    },
  };
}

function textOf(value: string | Uint8Array | (() => string) | undefined): string | undefined {
  if (value instanceof Uint8Array) return Buffer.from(value).toString();
  return typeof value === "function" ? value() : value;
}

async function runPlugin(
  { apiVersion, command, args, env }: v.InferOutput<typeof plugin>,
  directory: string,
  server: string,
): Promise<v.InferOutput<typeof execCredential>["status"]> {
  const request = { apiVersion, kind: "ExecCredential", spec: { interactive: false, cluster: { server } } };
  try {
    const output = await run(command.includes("/") ? resolve(directory, command) : command, args ?? [], {
      env: {
        ...Object.fromEntries((env ?? []).map(({ name, value }) => [name, value ?? ""])),
        KUBERNETES_EXEC_INFO: JSON.stringify(request),
      },
    });
    return parseJson(execCredential, output, "its output").status;
  } catch (cause) {
    throw new KubeconfigError(`failed to run the kubeconfig's credential plugin: ${errorMessage(cause)}`, {
      cause,
    });
  }
}
