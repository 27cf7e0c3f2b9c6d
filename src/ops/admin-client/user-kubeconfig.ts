/**
 * Installs and removes copies of the admin kubeconfig in users' ~/.kube directories. Files that Trivet did not write
 * are never replaced.
 */
import { join } from "node:path";
import * as v from "valibot";
import { runBestEffort } from "#lib/async/progress.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import { equalJson } from "#lib/base/json.ts";
import { kubeconfigHeader, withLoopback } from "#kube/client/kubeconfig-text.ts";
import { readIfExists } from "#lib/host/files.ts";
import { defaultDataDir, isOnReadOnlyMount, kubeconfigPath } from "#lib/host/paths.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import type { Account } from "./home-files.ts";
import {
  invokingAccount,
  isSharedWithLab,
  ownAccount,
  readAs,
  readLimitBytes,
  removeAs,
  writeAs,
} from "./home-files.ts";
import { keepingLabContexts, withoutLabContexts } from "./lab-contexts.ts";
import { invokingMember, memberKubeconfigText } from "./member-credentials.ts";
import { refreshKubeconfigs } from "./refresh-kubeconfigs.ts";

type Report = (detail: string) => void;

/** The fields of a kubeconfig that tell whose it is. */
const identitiesSchema = v.object({
  clusters: v.pipe(
    v.array(v.object({ cluster: v.object({ "certificate-authority-data": v.string() }) })),
    v.nonEmpty(),
  ),
  users: v.pipe(v.array(v.object({ name: v.string() })), v.nonEmpty()),
});

/** Returns the current account and the user who invoked sudo. */
export function kubectlUsers(): Account[] {
  return [ownAccount(), invokingAccount()].filter((each) => each !== undefined);
}

/** Like `installKubeconfig` for each user. The node then keeps their copies current. */
export async function installKubeconfigs(
  dataDir: string,
  users: readonly Account[],
  report: Report,
): Promise<(string | undefined)[]> {
  const paths = await Promise.all(users.map((user) => installKubeconfig(dataDir, user, report)));
  await runBestEffort("updating edited copies", report, async () => {
    const administrators = users.filter(({ uid }) => uid !== invokingMember()?.uid);
    await refreshKubeconfigs(dataDir, administrators, report);
  });
  return paths;
}

/** Returns the path of the user's copy, or undefined if none could be written. */
export async function installKubeconfig(
  dataDir: string,
  account: Account,
  report: Report,
): Promise<string | undefined> {
  const text = readIfExists(kubeconfigPath(dataDir));
  if (text === undefined) return undefined;
  // A second node on this host must not overwrite the kubeconfig of the default node.
  const defaultKubeconfig = readIfExists(kubeconfigPath(defaultDataDir)) ?? "";
  const mayOverwrite = (existing: string | undefined): boolean =>
    existing === undefined ||
    isCopyOf(existing, text) ||
    (existing.startsWith(kubeconfigHeader) && !isCopyOf(existing, defaultKubeconfig));
  try {
    const member = invokingMember();
    const source = member?.uid === account.uid ? await memberKubeconfigText(dataDir, member) : text;
    for (const path of candidatePaths(account)) {
      const existing = await readAs(account, path);
      if (!mayOverwrite(await withoutLabs(existing))) continue;
      const copy = usesLoopback(dataDir, source, existing) ? withLoopback(source) : source;
      await writeAs(account, path, (await keepingLabContexts(existing, copy)) ?? copy);
      return path;
    }
  } catch (error) {
    report(
      `failed to write a kubeconfig in ${account.home} ("trivet config" prints one): ${errorMessage(error)}`,
    );
  }
  return undefined;
}

/** Updates the server address in the current user's copy. */
export async function updateKubeconfigAddress(
  dataDir: string,
  from: NodeIdentity,
  address: string,
  report: Report,
): Promise<void> {
  const server = (host: string) => `https://${joinHostPort(host, from.ports.api)}`;
  try {
    const [account, text] = [ownAccount(), readIfExists(kubeconfigPath(dataDir)) ?? ""];
    for (const path of candidatePaths(account)) {
      const copy = (await readAs(account, path)) ?? "";
      if (isCopyOf(copy, text) && Buffer.byteLength(copy) < readLimitBytes)
        await writeAs(account, path, copy.replaceAll(server(from.address), server(address)));
    }
  } catch (error) {
    report(`failed to update ~/.kube/config: ${errorMessage(error)}; run "trivet up"`);
  }
}

export async function removeKubeconfig(dataDir: string, account: Account): Promise<void> {
  const text = readIfExists(kubeconfigPath(dataDir)) ?? "";
  for (const path of candidatePaths(account)) {
    const existing = await readAs(account, path);
    const rest = (await withoutLabs(existing)) ?? "";
    if (!isCopyOf(rest, text) && !(await isEditedCopyOf(rest, text))) continue;
    const labs = await keepingLabContexts(existing);
    await (labs === undefined ? removeAs(account, path) : writeAs(account, path, labs));
  }
}

/** The contexts of labs do not make a file the user's own. An invalid file is never taken for Trivet's. */
function withoutLabs(existing: string | undefined): Promise<string | undefined> {
  return withoutLabContexts(existing).catch(() => "");
}

/** kubectl drops the header when it edits a copy. The file is still a copy unless it has another cluster or user. */
async function isEditedCopyOf(existing: string, original: string): Promise<boolean> {
  const { parseDocument } = await import("yaml");
  const [edited, own] = [existing, original].map((text) => {
    const document = parseDocument(text);
    return document.errors.length === 0 ? v.safeParse(identitiesSchema, document.toJS()) : undefined;
  });
  if (!edited?.success || !own?.success) return false;
  const { clusters, users } = own.output;
  return (
    edited.output.clusters.every(({ cluster }) => equalJson(cluster, clusters[0]!.cluster)) &&
    edited.output.users.every((user) => equalJson(user, users[0]))
  );
}

/**
 * A single node follows its host from network to network, and only loopback stays valid. A copy that already has the
 * node's address keeps it, because its owner may pass it on to other machines.
 */
function usesLoopback(dataDir: string, original: string, existing = ""): boolean {
  const identity = readIdentity(dataDir);
  const [server = "", ...others] = original.match(/server: .*\n/g) ?? [];
  const isFirstNode = identity?.endpoints.length === 0;
  return isFirstNode && identity.addressGiven !== true && others.length === 0 && !existing.includes(server);
}

/** Root needs no fallback path, because it can read the node's own kubeconfig. */
function candidatePaths(account: Account): string[] {
  if (isSharedWithLab(account) || isOnReadOnlyMount(join(account.home, ".kube"))) return [];
  const { uid, home } = account;
  return (uid === 0 ? ["config"] : ["config", "trivet.config"]).map((name) => join(home, ".kube", name));
}

/** Compares only the CA, because the client certificate may have been renewed. */
function isCopyOf(existing: string, original: string): boolean {
  const authority = /certificate-authority-data: .*\n/.exec(original)?.[0];
  return authority !== undefined && existing.startsWith(kubeconfigHeader) && existing.includes(authority);
}
