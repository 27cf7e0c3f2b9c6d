import assert from "node:assert/strict";
import { test } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { enforceLabel } from "#cluster/users/confinement.ts";
import { defaultPolicy } from "#ops/backup/policy.ts";
import type { Policy } from "#ops/backup/policy.ts";
import { resolvePolicy } from "#ops/backup/settings.ts";
import { checkCredentials } from "./credential-checks.ts";
import type { Findings } from "./steps.ts";

function check({ client }: TestApi, policy: Policy, grants: object[] = []): Promise<Findings> {
  const createdAt = new Date().toISOString();
  const users = grants.map((grant, index) => ({ name: `u${index}`, id: "1", createdAt, ...grant }));
  const getPath = async (path: string): Promise<unknown> => (path.endsWith("users") ? { users } : { policy });
  return checkCredentials({ ...client, getPath } as typeof client, "/nowhere");
}

test("the checks name a schedule that uploads the keys without a passphrase", async () => {
  const api = new TestApi();
  const toBucket = resolvePolicy({ schedule: "1d", to: "s3://b", s3Endpoint: "s3.test" }, defaultPolicy, {
    AWS_ACCESS_KEY_ID: "id",
    AWS_SECRET_ACCESS_KEY: "key",
  });
  assert.match((await check(api, toBucket)).risks.join(), /^backups will go .* instead of s3:\/\/b,/);
  const destination = { type: "directory", path: "/no/such/directory" } as const;
  for (const change of [{ passphrase: "a long passphrase" }, { schedule: "off" }, { destination }])
    assert.deepEqual(await check(api, { ...toBucket, ...change }), { risks: [], notes: [] });
});

test("the checks name the namespaces that will enforce baseline, and the users whom nothing confines", async () => {
  const api = new TestApi();
  for (const [name, level, hostPID] of [
    ["plain", undefined, false],
    ["affected", undefined, true],
    ["chosen", "privileged", true],
  ] as const) {
    api.put("namespaces", { metadata: { name, labels: level ? { [enforceLabel]: level } : {} } });
    const spec = { hostPID, containers: [{ name: "a", image: "a" }] };
    api.put("pods", { metadata: { namespace: name, name: "p" }, spec });
  }
  const grants = [undefined, "plain", "affected", "chosen"].map((namespace) => ({ role: "edit", namespace }));
  const { risks, notes } = await check(api, defaultPolicy, grants);
  assert.match(risks.join("\n"), /^the namespace affected .* the pods p could not be recreated.*$/);
  assert.match(notes.join("\n"), /^the users u0 can become root.*\nthe namespace plain will enforce.*$/);
});

test("the checks name a pod with too many certificates", async () => {
  const api = new TestApi();
  for (const length of [16, 17]) {
    const sources = Array.from({ length }, (_, index) => ({
      podCertificate: { signerName: "pki.test/a", keyType: "RSA4096", keyPath: `key-${index}` },
    }));
    const containers = [{ name: "a", image: "a", volumeMounts: [{ name: "v", mountPath: "/v" }] }];
    const spec = { containers, volumes: [{ name: "v", projected: { sources } }] };
    api.put("pods", { metadata: { namespace: "default", name: `p${length}` }, spec });
  }
  assert.match((await check(api, defaultPolicy)).risks.join(), /^the pods default\/p17 will get no/);
});
