/**
 * Replaces the credentials and the cluster's name in users' copies of the admin kubeconfig, when they change. kubectl drops
 * Trivet's header when it edits a file, so a copy is recognized by its certificate, and all other text is preserved.
 *
 * Holding an old kubeconfig must not earn a new one. Only the homes of these accounts are searched: those that ran a
 * command through sudo and have had a copy ever since, and the members of groups that can read the original anyway.
 * Members of the groups `trivet` and `microk8s` get only their own tokens.
 */
import { X509Certificate } from "node:crypto";
import { join } from "node:path";
import * as v from "valibot";
import { certificateCovers, keyMatchesCertificate } from "#cluster/pki/certificates.ts";
import { isValidPem, mustRead, pkiPath } from "#cluster/pki/files.ts";
import { readTrust } from "#cluster/pki/key-state.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { currentTrivetCluster } from "#kube/client/kubeconfig-text.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { equalJson } from "#lib/base/json.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomic } from "#lib/host/files.ts";
import { kubeconfigPath } from "#lib/host/paths.ts";
import { accessGroups } from "#release/tools/access-groups.ts";
import { administratorGroups } from "#lib/host/administrators.ts";
import { withClusterName, withMemberToken } from "./copy-edits.ts";
import { groupMembers, isSharedWithLab, ownAccount, readAs, readLimitBytes, writeAs } from "./home-files.ts";
import type { Account } from "./home-files.ts";
import { claimsOf, issueMemberToken } from "./member-credentials.ts";

const ownersSchema = v.array(v.object({ uid: v.number(), gid: v.number(), home: v.string() }));
const groupFileNames = ["trivet-group.config", "microk8s.config"];
const fileNames = ["config", "trivet.config", ...groupFileNames];

interface Home {
  account: Account;
  isAdministrator: boolean;
  /** The groups through which the account has access. */
  groups: string[];
}

type Field = "certificate-authority" | "client-certificate" | "client-key";

/** Returns the paths of the copies. `users` are added to the accounts whose copies the node keeps current. */
export async function refreshKubeconfigs(
  dataDir: string,
  users: readonly Account[],
  report: (detail: string) => void,
): Promise<string[]> {
  const ownersPath = pkiPath(dataDir, "kubeconfig-owners.json");
  const stored = readIfExists(ownersPath) ?? "[]";
  const candidates = [...(tryParseJson(ownersSchema, stored) ?? []), ...users];
  const administrators = [ownAccount(), ...(await groupMembers(administratorGroups)), ...candidates];
  const homes = new Map<string, Home>();
  const homeOf = (account: Account): Home =>
    homes.getOrInsert(`${account.uid}:${account.home}`, { account, isAdministrator: false, groups: [] });
  for (const account of administrators) homeOf(account).isAdministrator = true;
  for (const { name } of accessGroups().filter((group) => group.isEnabled()))
    for (const account of await groupMembers([name])) homeOf(account).groups.push(name);
  const owners: Account[] = [];
  const paths: string[] = [];
  for (const home of homes.values()) {
    const { account } = home;
    const found = await refreshHome(dataDir, home).catch((error: unknown) =>
      report(`failed to update the kubeconfig in ${account.home}: ${errorMessage(error)}; run "trivet up"`),
    );
    paths.push(...(found ?? []).map(({ path }) => path));
    const mayHaveCertificate = found?.some(({ hasCertificate }) => hasCertificate) ?? true;
    if (mayHaveCertificate && candidates.some((each) => homeOf(each) === home)) owners.push(account);
  }
  if (JSON.stringify(owners) !== stored)
    await writeFileAtomic(ownersPath, JSON.stringify(owners), { concurrent: true });
  return paths;
}

async function refreshHome(
  dataDir: string,
  home: Home,
): Promise<{ path: string; hasCertificate: boolean }[]> {
  const { account } = home;
  if (isSharedWithLab(account)) return [];
  const clusterName = currentTrivetCluster(mustRead(kubeconfigPath(dataDir)));
  const copies: { path: string; hasCertificate: boolean }[] = [];
  for (const name of fileNames) {
    const path = join(account.home, ".kube", name);
    const text = (await readAs(account, path)) ?? "";
    if (Buffer.byteLength(text) >= readLimitBytes) throw new Error(`${path} is too large`);
    if (text === "") continue;
    const forMember = await withCurrentTokens(dataDir, home, text, groupFileNames.includes(name));
    const forAdministrator = home.isAdministrator
      ? withCurrentCredentials(dataDir, forMember ?? text)
      : undefined;
    let refreshed = forAdministrator ?? forMember;
    if (refreshed === undefined) continue;
    if (clusterName !== undefined)
      refreshed = await withClusterName(refreshed, clusterName, ownAuthorityTest(dataDir));
    if (refreshed !== text) await writeAs(account, path, refreshed);
    copies.push({ path, hasCertificate: forAdministrator !== undefined });
  }
  return copies;
}

/**
 * Returns undefined unless the text has a member's entry. An administrator's certificate counts as one if the account
 * has it only as a member, which is how earlier releases served the groups.
 */
async function withCurrentTokens(
  dataDir: string,
  { account, isAdministrator, groups }: Home,
  text: string,
  isGroupFile: boolean,
): Promise<string | undefined> {
  let result: string | undefined;
  for (const group of groups) {
    const token = await issueMemberToken(dataDir, { group, uid: account.uid });
    const pairs = isAdministrator && !isGroupFile ? [] : administratorPairs(dataDir, text);
    const replaces = (user: Record<string, unknown>): boolean =>
      equalJson(claimsOf(String(user["token"])), claimsOf(token)) ||
      pairs.some(({ certificate }) => btoa(certificate) === user["client-certificate-data"]);
    const authority = mustRead(kubeconfigPath(dataDir)).match(patternOf("certificate-authority"))![0];
    const server = `https://127.0.0.1:${readIdentity(dataDir)!.ports.api}`;
    const access = { token, authority, server, replaces };
    result = (await withMemberToken(result ?? text, access, ownAuthorityTest(dataDir))) ?? result;
  }
  return result;
}

/** Returns undefined unless the text has an administrator certificate of this cluster, and its key. */
function withCurrentCredentials(dataDir: string, text: string): string | undefined {
  const original = mustRead(kubeconfigPath(dataDir));
  const pairs = administratorPairs(dataDir, text);
  if (pairs.length === 0) return undefined;

  let result = text;
  function replace(field: Field, isOurs: (base64: string) => boolean): void {
    const [current] = original.match(patternOf(field))!;
    result = result.replaceAll(patternOf(field), (value) => (isOurs(value) ? current : value));
  }
  replace("client-certificate", (value) => pairs.some(({ certificate }) => certificate === decode(value)));
  replace("client-key", (value) => pairs.some(({ key }) => key === decode(value)));
  replace("certificate-authority", ownAuthorityTest(dataDir));
  return result;
}

function administratorPairs(dataDir: string, text: string): { key: string; certificate: string }[] {
  const { subject } = new X509Certificate(
    valuesOf(mustRead(kubeconfigPath(dataDir)), "client-certificate")[0]!,
  );
  const authorities = authoritiesOf(dataDir);
  const keys = valuesOf(text, "client-key").filter((key) => isValidPem(".key", key));
  return valuesOf(text, "client-certificate")
    .filter((pem) => isValidPem(".crt", pem) && new X509Certificate(pem).subject === subject)
    .filter((pem) => authorities.some((authority) => certificateCovers(pem, authority, [])))
    .flatMap((certificate) => keys.map((key) => ({ key, certificate })).filter(keyMatchesCertificate));
}

function ownAuthorityTest(dataDir: string): (base64: string) => boolean {
  const authorities = authoritiesOf(dataDir);
  return (base64) =>
    base64 !== "" && authorities.reduce((rest, each) => rest.replace(each, ""), decode(base64)) === "";
}

function authoritiesOf(dataDir: string): string[] {
  const { cluster, predecessors = [] } = readTrust(dataDir).newest;
  return [cluster.certificate, ...predecessors.map((each) => each.cluster)];
}

/** Matches the field's values in YAML and JSON. */
function patternOf(field: Field): RegExp {
  return new RegExp(`(?<=${field}-data"?: ?["']?)[\\w+/=]{64,}`, "g");
}

function valuesOf(text: string, field: Field): string[] {
  return [...new Set(text.match(patternOf(field)))].map(decode);
}

function decode(base64: string): string {
  return Buffer.from(base64, "base64").toString();
}
