import assert from "node:assert/strict";
import { test } from "node:test";
import { parse, stringify } from "yaml";
import { withClusterName, withMemberToken } from "./copy-edits.ts";

const isOwn = (authority: string): boolean => authority === "ours";
const certificate = { "client-certificate-data": "admin", "client-key-data": "key" };

/** A kubeconfig with one context of the user's own, merged with that of another cluster. */
function merged(cluster: string, node: string, user: string, other = "other"): string {
  const entry = (name: string, authority: string) => ({
    name,
    cluster: { server: "https://192.0.2.1:16443", "certificate-authority-data": authority },
  });
  return stringify({
    clusters: [entry(cluster, "ours"), entry(node, "ours"), entry(other, "theirs")],
    contexts: [
      { name: `kubernetes-admin@${cluster}`, context: { cluster, user, namespace: "shop" } },
      { name: node, context: { cluster: node, user } },
      { name: "mine", context: { cluster, user } },
      { name: other, context: { cluster: other, user: other } },
    ],
    "current-context": `kubernetes-admin@${cluster}`,
    users: [user, other].map((name) => ({ name, user: { ...certificate } })),
  });
}

test("only this cluster's entries are renamed, and never to a name that is taken", async () => {
  const prod = merged("trivet-prod", "trivet-prod.n2", "kubernetes-admin@trivet-prod");
  const earlier = merged("trivet", "trivet-n2", "kubernetes-admin");
  for (const text of [earlier, merged("trivet-a", "trivet-a.n2", "kubernetes-admin@trivet-a"), prod])
    assert.equal(await withClusterName(text, "trivet-prod", isOwn), prod);
  assert.equal(await withClusterName(earlier, "trivet-prod", () => false), earlier);
  for (const text of [merged("trivet", "trivet-n2", "kubernetes-admin", "trivet-prod"), "{", ""])
    assert.equal(await withClusterName(text, "trivet-prod", isOwn), text);
});

test("a member's token replaces the administrator's certificate, only for this cluster", async () => {
  const access = { token: "t", authority: "ours", server: "https://127.0.0.1:16443", replaces: () => true };
  const text = merged("trivet-a", "trivet-a.n2", "kubernetes-admin@trivet-a");
  const { users, clusters } = parse((await withMemberToken(text, access, isOwn))!);
  assert.deepEqual([users[0].user, users[1].user], [{ token: "t" }, certificate]);
  assert.deepEqual(
    [clusters[0].cluster.server, clusters[2].cluster.server],
    [access.server, "https://192.0.2.1:16443"],
  );
  assert.equal(await withMemberToken(text, { ...access, replaces: () => false }, isOwn), undefined);
});
