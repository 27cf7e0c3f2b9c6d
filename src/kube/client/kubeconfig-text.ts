/** Formats kubeconfig files. Separate from kubeconfig.ts so that writers do not load the YAML parser. */

/** The first line of a kubeconfig that Trivet may overwrite. */
export const kubeconfigHeader = "# written by trivet";

export const administratorName = "kubernetes-admin";

/** Returns the name of the cluster if the current context is that of a Trivet cluster, for any user. */
export function currentTrivetCluster(kubeconfig: string): string | undefined {
  return /^current-context: "?.*@(trivet(-[\w-]+)?)"?$/m.exec(kubeconfig)?.[1];
}

/** Returns a kubeconfig with a single user, whose entry is named like the context, so that kubeconfigs can be merged. */
export function formatKubeconfig(options: {
  name: string;
  user: string;
  server: string;
  /** Additional servers of the same cluster, by name. Each gets a context with that name. */
  moreServers?: Readonly<Record<string, string>>;
  ca?: string | Uint8Array;
  cert?: string | Uint8Array;
  key?: string | Uint8Array;
  token?: string;
  namespace?: string | undefined;
  /** Whether to start with `kubeconfigHeader`. Default: true. */
  mayOverwrite?: boolean;
}): string {
  const base64 = (value: string | Uint8Array): string => Buffer.from(value).toString("base64");
  const {
    name,
    user,
    server,
    moreServers = {},
    ca,
    cert,
    key,
    token,
    namespace,
    mayOverwrite = true,
  } = options;
  const context = `${user}@${name}`;
  const clusters = Object.entries({ [name]: server, ...moreServers });
  const credentials = {
    "client-certificate-data": cert && base64(cert),
    "client-key-data": key && base64(key),
    token,
  };
  const fieldLines = (fields: Record<string, string | undefined>, indent: string): string[] =>
    Object.entries(fields).flatMap(([field, value]) =>
      value === undefined ? [] : [`${indent}${field}: ${scalar(value)}`],
    );
  return [
    ...(mayOverwrite ? [kubeconfigHeader] : []),
    "apiVersion: v1",
    "kind: Config",
    "clusters:",
    ...clusters.flatMap(([cluster, url]) => [
      ...fieldLines({ "- name": cluster }, "  "),
      "    cluster:",
      ...fieldLines({ server: url, "certificate-authority-data": ca && base64(ca) }, "      "),
    ]),
    "contexts:",
    ...clusters.flatMap(([cluster]) => [
      ...fieldLines({ "- name": cluster === name ? context : cluster }, "  "),
      "    context:",
      ...fieldLines({ cluster, user: context, namespace }, "      "),
    ]),
    ...fieldLines({ "current-context": context }, ""),
    "users:",
    ...fieldLines({ "- name": context }, "  "),
    "    user:",
    ...fieldLines(credentials, "      "),
    "",
  ].join("\n");
}

/** Points the kubeconfig's first cluster, which is that of its current context, at this host. */
export function withLoopback(kubeconfig: string): string {
  return kubeconfig.replace(/(?<=server: "?https:\/\/).+(?=:\d+)/, "127.0.0.1");
}

/** Quotes the text unless YAML is certain to parse it as the same string. */
function scalar(text: string): string {
  return /^[a-z][\w+/=:.@-]{4,}[\w=]$/i.test(text) ? text : JSON.stringify(text);
}
