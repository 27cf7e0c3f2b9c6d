import assert from "node:assert/strict";
import { test } from "node:test";
import { createRequest } from "#cluster/pki/certificates.ts";
import { initialPosition } from "#cluster/pki/phases.ts";
import { listRemovedNodes } from "#cluster/pki/removed-nodes.ts";
import { readReports, writeReport } from "#cluster/rotation/records.ts";
import { StatusError } from "#lib/base/errors.ts";
import { admin, createTestCluster } from "./management.test-support.ts";

const { request: certificateRequest } = await createRequest("n2");

for (const role of ["control-plane", "witness", "worker"])
  test(`the removal of a ${role} can be repeated after a failure of any write`, async () => {
    for (let failing = 0, hasFailed = true; hasFailed; failing++) {
      const { call, createJoinRequest, backend, members } = await createTestCluster();
      await call("POST", "join", { ...(await createJoinRequest(role)), certificateRequest });
      await writeReport(backend, "n2", { position: initialPosition });
      const revision = await backend.readRevision();
      assert.deepEqual(await call("GET", "nodes/n2", undefined, admin), { removed: "n2", role, held: role });
      assert.deepEqual([await backend.readRevision(), members.length], [revision, role === "worker" ? 1 : 2]);
      const transact = backend.transact.bind(backend);
      let writes = 0;
      backend.transact = (request) =>
        writes++ === failing
          ? Promise.reject(new StatusError("Timeout", "request timed out"))
          : transact(request);
      const remove = () => call("DELETE", "nodes/n2", undefined, admin);
      assert.deepEqual(await remove().catch(remove), { removed: "n2", role, held: role });
      hasFailed = writes > failing;
      assert.deepEqual([members.length, (await readReports(backend)).size], [1, 0]);
      assert.deepEqual(
        (await listRemovedNodes(backend)).map(({ name }) => name),
        ["n2"],
      );
      await assert.rejects(remove(), /404: .* has already been removed/);
    }
  });

test("a witness without a record can be removed after a recovery has dropped it", async () => {
  const { call, backend } = await createTestCluster();
  await writeReport(backend, "old", { position: initialPosition });
  assert.deepEqual(await call("DELETE", "nodes/old", undefined, admin), {
    removed: "old",
    role: "witness",
    held: "witness",
  });
});
