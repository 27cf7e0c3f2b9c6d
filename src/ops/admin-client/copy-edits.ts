/** Changes this cluster's entries in a kubeconfig that its user may have edited, or merged with others. */
import * as v from "valibot";
import { administratorName } from "#kube/client/kubeconfig-text.ts";
import { Kubeconfig } from "./kubeconfig-document.ts";

const fields = v.record(v.string(), v.unknown());
const copySchema = v.object({
  clusters: v.array(v.object({ name: v.string(), cluster: fields })),
  contexts: v.array(
    v.object({ name: v.string(), context: v.object({ cluster: v.string(), user: v.string() }) }),
  ),
  users: v.array(v.object({ name: v.string(), user: fields })),
});

/** Takes the value of `certificate-authority-data`. */
type IsOwnAuthority = (base64: string) => boolean;

/** Renames the entries that still have the names that Trivet gave them. Changes nothing if another entry has a new name. */
export async function withClusterName(text: string, name: string, isOwn: IsOwnAuthority): Promise<string> {
  const copy = await parseCopy(text, isOwn);
  if (copy === undefined) return text;
  const { config, ownClusters, clusters, contexts, users } = copy;
  const contextOf = (cluster: string): string => `${administratorName}@${cluster}`;
  const main = contexts.find(
    ({ name, context: { cluster } }) =>
      name === contextOf(cluster) && cluster.startsWith("trivet") && ownClusters.includes(cluster),
  );
  if (main === undefined || main.context.cluster === name) return text;
  const { cluster: former, user } = main.context;
  const renamed = new Map([
    [former, name],
    [main.name, contextOf(name)],
  ]);
  if (user === administratorName) renamed.set(user, contextOf(name));
  for (const cluster of ownClusters)
    if (cluster.startsWith(`${former}.`) || cluster.startsWith(`${former}-`))
      renamed.set(cluster, `${name}.${cluster.slice(former.length + 1)}`);
  const newNames = new Set(renamed.values());
  if ([...clusters, ...contexts, ...users].some((entry) => newNames.has(entry.name))) return text;

  const paths = [
    ["current-context"],
    ...Object.entries({ clusters, contexts, users }).flatMap(([section, entries]) =>
      entries.map((_, index) => [section, index, "name"]),
    ),
    ...contexts.flatMap((_, index) =>
      ["cluster", "user"].map((field) => ["contexts", index, "context", field]),
    ),
  ];
  for (const path of paths) {
    const newName = renamed.get(String(config.document.getIn(path)));
    if (newName !== undefined) config.document.setIn(path, newName);
  }
  return config.format();
}

export interface MemberAccess {
  token: string;
  /** The value of `certificate-authority-data`. */
  authority: string;
  /** The only server that accepts the token. */
  server: string;
  /** Selects the entries of `users` that get the token. */
  replaces(user: Record<string, unknown>): boolean;
}

/** Returns undefined if no context of this cluster has a user that gets the token. */
export async function withMemberToken(
  text: string,
  access: MemberAccess,
  isOwn: IsOwnAuthority,
): Promise<string | undefined> {
  const copy = await parseCopy(text, isOwn);
  if (copy === undefined) return undefined;
  const { config, ownClusters, clusters, contexts, users } = copy;
  const { document } = config;
  const before = JSON.stringify(document);
  let isCopy = false;
  for (const { context } of contexts.filter((each) => ownClusters.includes(each.context.cluster))) {
    const userIndex = users.findIndex(({ name, user }) => name === context.user && access.replaces(user));
    if (userIndex < 0) continue;
    isCopy = true;
    const cluster = ["clusters", clusters.findIndex(({ name }) => name === context.cluster), "cluster"];
    document.setIn(["users", userIndex, "user"], document.createNode({ token: access.token }));
    document.setIn([...cluster, "certificate-authority-data"], access.authority);
    // The administrator's copy may use the virtual IP. A cluster entry for a single node keeps its server.
    if (users[userIndex]!.user["token"] === undefined && !context.cluster.includes("."))
      document.setIn([...cluster, "server"], access.server);
  }
  if (!isCopy) return undefined;
  return JSON.stringify(document) === before ? text : config.format();
}

/** Returns undefined for a file that kubectl could not use either. */
async function parseCopy(
  text: string,
  isOwn: IsOwnAuthority,
): Promise<(v.InferOutput<typeof copySchema> & { config: Kubeconfig; ownClusters: string[] }) | undefined> {
  const config = await Kubeconfig.parse(text).catch(() => undefined);
  const parsed = v.safeParse(copySchema, config?.document.toJS());
  if (config === undefined || !parsed.success) return undefined;
  const ownClusters = parsed.output.clusters
    .filter(({ cluster: { "certificate-authority-data": data } }) => typeof data === "string" && isOwn(data))
    .map(({ name }) => name);
  return { ...parsed.output, config, ownClusters };
}
