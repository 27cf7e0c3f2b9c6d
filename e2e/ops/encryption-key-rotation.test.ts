/** Tests encryption key rotation across a leader failure, and the audit log, on three nodes. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import test from "node:test";
import { updateNodeSettings } from "#cluster/state/node-settings.ts";
import type { EncryptionStatus } from "#apiserver/encryption/management.ts";
import { skipUnlessSlow, waitFor } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";

test(
  "a key rotation survives the leader's failure, and the audit log can go to stdout",
  { skip: skipUnlessSlow },
  async (t) => {
    const lab = await TestLab.up(3);
    t.after(() => TestLab.down());
    await lab.do("stop", "n1");
    updateNodeSettings(lab.node("n1").dataDir, { "audit-log-path": "-" });
    await lab.do("start", "n1");
    await waitFor("n1 to serve", async () => (await lab.kubectl.run(["get", "--raw", "/readyz"])).code === 0);
    const names = Array.from({ length: 600 }, (_, index) => `secret-${index}`);
    await lab.api.apply(
      ...names.map((name) => ({
        apiVersion: "v1",
        kind: "Secret",
        metadata: { name },
        stringData: { name },
      })),
    );
    assert.match(
      readFileSync("/var/lib/trivet-lab/logs/n1-trivet.log", "utf8"),
      /^\{"kind":"Event".*"secret-0"/m,
    );

    const leader = await lab.leader();
    const other = leader === "n1" ? "n2" : "n1";
    const statusOn = async (node: string): Promise<EncryptionStatus> =>
      JSON.parse((await lab.exec(node, "encryption", "status", "--format", "json")).stdout);
    const before = await statusOn(other);
    lab.useApiServer(other);
    const version = () =>
      lab.kubectl.ok(["get", "secret", "secret-0", "-o", "jsonpath={.metadata.resourceVersion}"]);
    const written = await version();
    const rotation = lab.exec(other, "encryption", "rotate");
    await waitFor("the first Secret to be rewritten", async () => (await version()) !== written);
    await lab.do("kill", leader);
    const { code, stderr } = await rotation;
    assert.equal(code, 0, stderr);
    await lab.do("start", leader);

    for (const { name } of lab.nodes) {
      lab.useApiServer(name);
      const list = ["get", "secrets", "-o", "jsonpath={.items[*].data.name}"];
      const values = await waitFor(
        `${name} to serve`,
        async () => (await lab.kubectl.run(list)).stdout || undefined,
      );
      assert.deepEqual(values.split(" ").map(atob), names.toSorted());
      const { secrets, objects } = await statusOn(name);
      assert.notEqual(secrets, before.secrets);
      assert.deepEqual(Object.keys(objects), [secrets]);
    }
  },
);
