import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { writeStored } from "#cluster/state/stored-json.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { createAuthorities } from "./authorities.ts";
import { certificateCovers, createAuthority, issueCertificate } from "./certificates.ts";
import { deleteStoredEtcdAuthority, replacesEtcdAuthority } from "./etcd-authority-migration.ts";
import { ensureEtcdPki } from "./etcd-pki.ts";
import { writeAuthorities } from "./key-state.ts";

const stored = await createAuthority("trivet-etcd-ca", 3650);

test("the stored CA is deleted, and a second run writes nothing", async () => {
  const backend = new MemoryBackend();
  await writeStored(backend, "/trivet/etcd-authority", stored);
  await deleteStoredEtcdAuthority(backend);
  const { kvs, revision } = await backend.range({ key: "\0", end: "\0" });
  await deleteStoredEtcdAuthority(backend);
  assert.deepEqual([kvs, await backend.readRevision()], [[], revision]);
});

test("a node announces that it replaces the files of the stored CA, and then does", async (t) => {
  const dataDir = temporaryDirectory(t);
  const authorities = await createAuthorities();
  writeAuthorities(dataDir, authorities);
  assert.equal(replacesEtcdAuthority(dataDir), false);
  const directory = join(dataDir, "etcd");
  const client = await issueCertificate(stored, {
    commonName: "a",
    hosts: [],
    usages: ["client"],
    validDays: 365,
  });
  mkdirSync(directory);
  const files = { "ca.crt": stored.certificate, "client.crt": client.certificate, "client.key": client.key };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  assert.equal(replacesEtcdAuthority(dataDir), true);

  const { authorityCertificate } = await ensureEtcdPki({ directory, hosts: [] }, authorities, Date.now());
  const isAccepted = (certificate: string) => certificateCovers(certificate, authorityCertificate, []);
  assert.deepEqual(
    [client.certificate, readFileSync(join(directory, "client.crt"), "utf8")].map(isAccepted),
    [false, true],
  );
  assert.equal(replacesEtcdAuthority(dataDir), false);
});
