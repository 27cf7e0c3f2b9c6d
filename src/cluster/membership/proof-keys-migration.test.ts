import assert from "node:assert/strict";
import { test } from "node:test";
import { writeStored } from "#cluster/state/stored-json.ts";
import { createTestCluster } from "./management.test-support.ts";
import { sealProofKeys } from "./proof-keys-migration.ts";
import { createTokenProof } from "./shared-admission.ts";
import { computeProof } from "./shared-token.ts";

test("plaintext proof keys are sealed, their tokens keep working, and a second run writes nothing", async () => {
  const { backend, authorities, options, createJoinRequest, call } = await createTestCluster();
  const shared = { id: "1".repeat(16), secretHash: "2".repeat(64), proofKey: "a".repeat(64) };
  const chosen = { id: "3".repeat(16), secretHash: "4".repeat(64), proofKey: "b".repeat(64) };
  await writeStored(backend, "/trivet/shared-tokens", { worker: shared });
  const usable = { role: "worker", isReusable: true, usedBy: "", expiresAtMs: 1e12 };
  await writeStored(backend, `/trivet/join-tokens/${chosen.id}`, { ...chosen, ...usable });
  const generated = await createJoinRequest();
  await assert.rejects(createTokenProof(options, { tokenId: shared.id, nonce: "n" }), {
    reason: "Unauthorized",
  });

  await sealProofKeys(backend, authorities);
  const { kvs, revision } = await backend.range({ key: "\0", end: "\0" });
  for (const token of [shared, chosen]) {
    assert.ok(!Buffer.concat(kvs.map(({ value }) => value)).includes(token.proofKey));
    const { proof } = await createTokenProof(options, {
      tokenId: token.id,
      nonce: "n",
      isChosen: token === chosen,
    });
    assert.equal(proof, computeProof(token.proofKey, "n", authorities.cluster.certificate));
  }
  await sealProofKeys(backend, authorities);
  assert.equal(await backend.readRevision(), revision);
  await call("POST", "join", generated);
});
