/**
 * Issues and reads the tokens of the members of the groups `trivet` and `microk8s`. A token names an account and a
 * group, and only the node that signed it accepts it, for as long as the account is in the group. Nothing is stored, so
 * no restore revives a token. The signing key is the node's own, which each renewal and key rotation replaces.
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import * as v from "valibot";
import { mustRead, pkiPath } from "#cluster/pki/files.ts";
import { ownKubeconfigPath } from "#cluster/state/api-servers.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { administratorName, formatKubeconfig } from "#kube/client/kubeconfig-text.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { memberTokenPrefix } from "#kube/contracts/users.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { execute } from "#lib/host/subprocess.ts";
import { accessGroups } from "#release/tools/access-groups.ts";

export interface Member {
  group: string;
  uid: number;
}

/** With both the name and the UID, a later account that reuses one of them does not inherit the token. */
const claimsSchema = v.object({ node: v.string(), group: v.string(), uid: v.number(), name: v.string() });
export type MemberClaims = v.InferOutput<typeof claimsSchema>;

/** Returns the user for whom a group's sudo rule runs this process. */
export function invokingMember(environment = process.env): Member | undefined {
  const command = environment["SUDO_COMMAND"]?.split(" ")[0];
  const group = accessGroups().find(({ script }) => script === command)?.name;
  const uid = Number(environment["SUDO_UID"]);
  return group !== undefined && uid > 0 ? { group, uid } : undefined;
}

/** Returns the account's name, or undefined unless the group has access and the account is in it. */
export async function memberName({ group, uid }: Member): Promise<string | undefined> {
  if (!accessGroups().some((each) => each.name === group && each.isEnabled())) return undefined;
  const [[name = "", , , primaryGid], [, , gid, members = ""]] = await Promise.all([
    lookUp("passwd", String(uid)),
    lookUp("group", group),
  ]);
  if (name === "" || gid === undefined) return undefined;
  return primaryGid === gid || members.split(",").includes(name) ? name : undefined;
}

/** Rejects if the account is no longer a member, although its session may still have the group. */
export async function issueMemberToken(dataDir: string, member: Member): Promise<string> {
  const name = await memberName(member);
  if (name === undefined) throw new Error(`permission denied: you are not in the group ${member.group}`);
  const claims = { node: readIdentity(dataDir)!.name, group: member.group, uid: member.uid, name };
  return signClaims(mustRead(pkiPath(dataDir, "api-client.key")), claims);
}

/** Has the administrator's context, with the member's token, and with this node as its only server. */
export async function memberKubeconfigText(dataDir: string, member: Member): Promise<string> {
  const { cluster, server, transport } = readKubeconfig(ownKubeconfigPath(dataDir));
  const token = await issueMemberToken(dataDir, member);
  return formatKubeconfig({ name: cluster, user: administratorName, server, ca: transport.ca!, token });
}

/** Does not verify the token. */
export function claimsOf(token: string): MemberClaims | undefined {
  if (!token.startsWith(memberTokenPrefix)) return undefined;
  const [encoded = ""] = token.slice(memberTokenPrefix.length).split(".");
  return tryParseJson(claimsSchema, Buffer.from(encoded, "base64url"));
}

/** `key` is the private key of the node's API client certificate. Does not check the membership. */
export function verifiedClaims(key: string, token: string): MemberClaims | undefined {
  const claims = claimsOf(token);
  if (claims === undefined) return undefined;
  const [expected, actual] = [Buffer.from(signClaims(key, claims)), Buffer.from(token)];
  return expected.length === actual.length && timingSafeEqual(expected, actual) ? claims : undefined;
}

function signClaims(key: string, { node, group, uid, name }: MemberClaims): string {
  const encoded = Buffer.from(JSON.stringify({ node, group, uid, name })).toString("base64url");
  const signed = memberTokenPrefix + encoded;
  return `${signed}.${createHmac("sha256", key).update(signed).digest("hex")}`;
}

/** Returns the fields of the entry, or one empty field if there is none. */
async function lookUp(database: "passwd" | "group", key: string): Promise<string[]> {
  const { exitCode, stdout, stderr } = await execute("getent", [database, "--", key], { timeoutMs: 10_000 });
  if (exitCode !== 0 && exitCode !== 2) throw new Error(`failed to look up ${key} in ${database}: ${stderr}`);
  return stdout.trim().split(":");
}
