/**
 * Edits the entries of labs in a user's kubeconfig. A lab has a cluster, a user and a context, all with one name. Other
 * entries and comments are preserved. Undefined stands for a missing file, and an invalid file makes each function throw.
 */
import * as v from "valibot";
import { Kubeconfig, sections } from "./kubeconfig-document.ts";

export const labContextPrefix = "trivet-lab";

/** Only these fields are copied from a lab's node, so that it cannot make kubectl run a program. */
const sourceSchema = v.object({
  clusters: v.tuple([
    v.object({ cluster: v.object({ server: v.string(), "certificate-authority-data": v.string() }) }),
  ]),
  users: v.tuple([
    v.object({ user: v.object({ "client-certificate-data": v.string(), "client-key-data": v.string() }) }),
  ]),
});

const emptyKubeconfig = "apiVersion: v1\nkind: Config\n";

/** Adds or updates a lab's entries from its own kubeconfig. The context becomes current only if no other one is. */
export async function withLabContext(
  text: string | undefined,
  name: string,
  source: string,
): Promise<string> {
  const { clusters, users } = v.parse(sourceSchema, (await Kubeconfig.parse(source)).document.toJS());
  const config = await Kubeconfig.parse(text?.trim() ? text : emptyKubeconfig);
  config.put("clusters", { name, ...clusters[0] });
  config.put("users", { name, ...users[0] });
  // An existing context may have a namespace that the user has set.
  const context = { name, context: { cluster: name, user: name } };
  if (!config.entries("contexts").some((each) => each.name === name)) config.put("contexts", context);
  if (!config.document.get("current-context")) config.document.set("current-context", name);
  return config.format();
}

/** Removes the entries of one lab, or of all labs. Returns undefined if the file contained nothing else. */
export async function withoutLabContexts(
  text: string | undefined,
  name?: string,
): Promise<string | undefined> {
  if (!text?.includes(name ?? labContextPrefix)) return text;
  const config = await Kubeconfig.parse(text);
  config.remove((each) => (name === undefined ? isLabEntry(each) : each === name));
  return config.isEmpty ? undefined : config.format();
}

/** Returns the text that replaces or removes a kubeconfig, with the labs' entries of the old text added. */
export async function keepingLabContexts(
  old: string | undefined,
  text?: string,
): Promise<string | undefined> {
  if (!old?.includes(labContextPrefix)) return text;
  const from = await Kubeconfig.parse(old);
  if (text === undefined) {
    from.remove((name) => !isLabEntry(name));
    return from.isEmpty ? undefined : from.format().replace(/^#.*\n/, "");
  }
  const to = await Kubeconfig.parse(text);
  for (const section of sections)
    for (const entry of from.entries(section)) if (isLabEntry(entry.name)) to.put(section, entry);
  return to.format();
}

function isLabEntry(name: string): boolean {
  return `${name}-`.startsWith(`${labContextPrefix}-`);
}
