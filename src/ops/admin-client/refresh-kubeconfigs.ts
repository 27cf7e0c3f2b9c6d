/**
 * Replaces the credentials in users' copies of the admin kubeconfig, after a renewal or a key rotation. kubectl drops
 * Trivet's header when it edits a file, so a copy is recognized by its certificate, and all other text is preserved.
 *
 * Holding an old kubeconfig must not earn a new one. Only the homes of these accounts are searched: those that ran a
 * command through sudo and have had a copy ever since, and the members of groups that can read the original anyway.
 */
import { X509Certificate } from "node:crypto";
import { join } from "node:path";
import * as v from "valibot";
import { certificateCovers, keyMatchesCertificate } from "#cluster/pki/certificates.ts";
import { isValidPem, mustRead, pkiPath } from "#cluster/pki/files.ts";
import { readTrust } from "#cluster/pki/key-state.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomic } from "#lib/host/files.ts";
import { kubeconfigPath } from "#lib/host/paths.ts";
import { isGroupEnabled, trivetGroup } from "#release/tools/group.ts";
import { administratorGroups } from "#lib/host/administrators.ts";
import { groupMembers, isSharedWithLab, ownAccount, readAs, readLimitBytes, writeAs } from "./home-files.ts";
import type { Account } from "./home-files.ts";

const ownersSchema = v.array(v.object({ uid: v.number(), gid: v.number(), home: v.string() }));
const fileNames = ["config", "trivet.config", "trivet-group.config", "microk8s.config"];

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
  const groups = [...administratorGroups, "microk8s", ...(isGroupEnabled() ? [trivetGroup] : [])];
  const accounts = [ownAccount(), ...(await groupMembers(groups)), ...candidates];
  const owners: Account[] = [];
  const paths: string[] = [];
  for (const account of new Map(accounts.map((each) => [`${each.uid}:${each.home}`, each])).values()) {
    const found = await refreshHome(dataDir, account).catch((error: unknown) =>
      report(`failed to update the kubeconfig in ${account.home}: ${errorMessage(error)}; run "trivet up"`),
    );
    paths.push(...(found ?? []));
    if (found?.length !== 0 && candidates.includes(account)) owners.push(account);
  }
  if (JSON.stringify(owners) !== stored)
    await writeFileAtomic(ownersPath, JSON.stringify(owners), { concurrent: true });
  return paths;
}

async function refreshHome(dataDir: string, account: Account): Promise<string[]> {
  if (isSharedWithLab(account)) return [];
  const copies: string[] = [];
  for (const path of fileNames.map((name) => join(account.home, ".kube", name))) {
    const text = (await readAs(account, path)) ?? "";
    if (Buffer.byteLength(text) >= readLimitBytes) throw new Error(`${path} is too large`);
    const refreshed = withCurrentCredentials(dataDir, text);
    if (refreshed === undefined) continue;
    if (refreshed !== text) await writeAs(account, path, refreshed);
    copies.push(path);
  }
  return copies;
}

/** Returns undefined unless the text has an administrator certificate of this cluster, and its key. */
function withCurrentCredentials(dataDir: string, text: string): string | undefined {
  const original = mustRead(kubeconfigPath(dataDir));
  const { cluster, predecessors = [] } = readTrust(dataDir).newest;
  const authorities = [cluster.certificate, ...predecessors.map((each) => each.cluster)];
  const { subject } = new X509Certificate(valuesOf(original, "client-certificate")[0]!);
  const keys = valuesOf(text, "client-key").filter((key) => isValidPem(".key", key));
  const pairs = valuesOf(text, "client-certificate")
    .filter((pem) => isValidPem(".crt", pem) && new X509Certificate(pem).subject === subject)
    .filter((pem) => authorities.some((authority) => certificateCovers(pem, authority, [])))
    .flatMap((certificate) => keys.map((key) => ({ key, certificate })).filter(keyMatchesCertificate));
  if (pairs.length === 0) return undefined;

  let result = text;
  function replace(field: Field, isOurs: (pem: string) => boolean): void {
    const [current] = original.match(patternOf(field))!;
    result = result.replaceAll(patternOf(field), (value) => (isOurs(decode(value)) ? current : value));
  }
  replace("client-certificate", (pem) => pairs.some(({ certificate }) => certificate === pem));
  replace("client-key", (pem) => pairs.some(({ key }) => key === pem));
  replace(
    "certificate-authority",
    (pem) => authorities.reduce((rest, each) => rest.replace(each, ""), pem) === "",
  );
  return result;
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
