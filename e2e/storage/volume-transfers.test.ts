/** Tests how volume data leaves and enters a node, on real file systems and without a cluster. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, statSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { describe, test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "#lib/async/system-clock.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { FakeQuotas } from "#storage/local/node/fakes.test-support.ts";
import { VolumeStore } from "#storage/local/node/store.ts";
import type { Placement } from "#storage/local/plan/calls.ts";
import { mebibyte } from "#storage/local/plan/placement.ts";
import { transferProtocol, volumeStreams } from "#storage/backup/on-demand.ts";
import { exportVolume, importVolume } from "#storage/backup/transfer/client.ts";
import { must, python, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { removeWithMounts } from "./loop-mounts.ts";

const skip =
  skipUnlessRoot || (!["mkfs.ext4", "mkfs.xfs", "python3"].every(findExecutable) && needs.debianPackages);
const sizeBytes = 16 * mebibyte;

/** The hexadecimal values are an ACL for user 1234, and the capability CAP_NET_RAW. */
const fillScript = String.raw`
mkdir -p private/empty; echo secret > private/file; ln private/file hard; ln -s /no/where link; mkfifo pipe
echo odd > "$(printf 'new\nline \377')"; truncate -s 64M sparse; echo end >> sparse; echo run > tool
chown -hR 999:70000 . ; chmod 700 private; chmod 4755 tool; chmod 2770 .
${python} -c '
import os
os.setxattr("hard", "user.note", b"a\0b")
os.setxattr("hard", "system.posix_acl_access", bytes.fromhex("0200000001000600ffffffff02000400d204000004000400ffffffff10000400ffffffff20000000ffffffff"))
os.setxattr("private", "system.posix_acl_default", os.getxattr("hard", "system.posix_acl_access"))
os.setxattr("tool", "security.capability", bytes.fromhex("0100000200200000000000000000000000000000"))'`;
/** SGI_ACL attributes are xfs's aliases of the ACLs. */
const describeScript = String.raw`
find . -printf '%p %y %m %U:%G %n %T@ %l\n' | sort; find . -type f -exec cksum {} + | sort
${python} -c 'import os; print(sorted((f, k, os.getxattr(f, k)) for f in ("hard", "tool", "private", "private/empty") for k in os.listxattr(f) if "SGI_ACL" not in k))'`;

const sh = (directory: string, script: string) => must("sh", ["-ec", `cd ${directory}; ${script}`]);

async function* chunksOf(bytes: Buffer): AsyncIterable<Uint8Array> {
  for (let offset = 0; offset < bytes.length; offset += 65_536) yield bytes.subarray(offset, offset + 65_536);
}

async function setUp(t: TestContext) {
  const top = mkdtempSync("/var/lib/volume-transfers-");
  const directory = join(top, "storage");
  const newStore = () =>
    new VolumeStore({ directory, clock: systemClock, logger: silentLogger, quotas: new FakeQuotas() });
  const store = newStore();
  await store.start();
  const server = createServer(volumeStreams(async () => store, silentLogger)[transferProtocol]).listen(
    join(top, "socket"),
  );
  server.on("connection", (socket) => socket.on("error", () => socket.destroy()));
  await once(server, "listening");
  t.after(async () => {
    server.close();
    await store.closeAll(() => true).finally(() => removeWithMounts(top));
  });
  const peer = { name: "n1", connect: async () => connect(join(top, "socket")) };
  return {
    top,
    store,
    newStore,
    peer,
    ids: () => readdirSync(directory),
    async openSource(parameters: Partial<Placement>, isBlock = false): Promise<string> {
      const placement: Placement = { enforcement: "image", fsType: "ext4", overcommit: 2, ...parameters };
      await store.create({ id: "source", owner: "a/b", placement, sizeBytes, isBlock });
      return store.open("source", isBlock, []);
    },
    save: () =>
      exportVolume(peer, { id: "source", backup: "test" }, async (data) => ({ bytes: await buffer(data) })),
    restore: (
      data: AsyncIterable<Uint8Array>,
      parameters: Record<string, string> = { enforcement: "image" },
      more = {},
    ) =>
      importVolume(peer, { id: "copy", owner: "a/b", parameters, sizeBytes, isBlock: false, ...more }, data),
  };
}

describe("volume transfers", { skip }, () => {
  for (const [from, to] of [
    [{ enforcement: "image" }, { enforcement: "quota" }],
    [{ enforcement: "quota" }, { enforcement: "image", fsType: "xfs", overcommit: "2" }],
    [{ enforcement: "image", fsType: "xfs" }, { enforcement: "none" }],
    [{ enforcement: "none" }, { enforcement: "image" }],
  ] as const)
    test(`files keep their metadata and holes from ${JSON.stringify(from)} to ${JSON.stringify(to)}`, async (t) => {
      const node = await setUp(t);
      const source = await node.openSource(from);
      await sh(source, fillScript);
      const { bytes, isPointInTime } = await node.save();
      assert.equal(isPointInTime, from.enforcement === "image");
      await node.restore(chunksOf(bytes), to);
      const copy = await node.store.open("copy", false, []);
      assert.equal(await sh(copy, describeScript), await sh(source, describeScript));
      assert.ok(statSync(join(copy, "sparse")).blocks * 512 < mebibyte);
      assert.deepEqual(node.ids(), ["copy", "source"]);
    });

  test("an unused block volume has a point-in-time copy, byte for byte", async (t) => {
    const node = await setUp(t);
    const device = await node.openSource({}, true);
    await must("dd", ["if=/dev/urandom", `of=${device}`, "bs=1M", "seek=3", "count=2", "conv=fsync"]);
    await node.store.close("source");
    const { bytes, isPointInTime } = await node.save();
    const { location } = await node.restore(chunksOf(bytes), {}, { isBlock: true });
    assert.ok(isPointInTime);
    assert.ok(readFileSync(location).equals(readFileSync((await node.store.inspect("source"))!.location)));
  });

  test("concurrent readers share one snapshot, and unchanged files yield the same archive again", async (t) => {
    const node = await setUp(t);
    const source = await node.openSource({});
    await sh(source, "head -c 8M /dev/urandom > file");
    const snapshot = t.mock.method(node.store, "snapshot");
    const [first, second] = await Promise.all([node.save(), node.save()]);
    assert.equal(snapshot.mock.callCount(), 1);
    await sh(source, "cksum file");
    assert.ok(first.bytes.equals(second.bytes) && first.bytes.equals((await node.save()).bytes));
  });

  test("a restore that is interrupted or does not fit is never usable, and is removed", async (t) => {
    const node = await setUp(t);
    await sh(await node.openSource({ enforcement: "none" }), "head -c 8M /dev/urandom > file");
    const { bytes } = await node.save();
    for (const length of [bytes.length / 2, bytes.length]) {
      async function* interrupted(): AsyncIterable<Uint8Array> {
        yield* chunksOf(bytes.subarray(0, length));
        assert.ok(node.ids().includes("copy"));
        assert.equal(await node.store.inspect("copy"), null);
        throw new Error("interrupted");
      }
      await assert.rejects(node.restore(interrupted()), /interrupted/);
      await waitFor("the removal", () => node.ids().length === 1);
    }
    await assert.rejects(
      node.restore(chunksOf(bytes), undefined, { sizeBytes: mebibyte }),
      /node "n1": tar failed/,
    );
    await assert.rejects(node.restore(chunksOf(bytes), undefined, { id: "source" }), /is not being created/);
    assert.ok(bytes.equals((await node.save()).bytes));
    assert.deepEqual(node.ids(), ["source"]);
  });

  test("a temporary snapshot is removed when its reader disconnects, and after a crash", async (t) => {
    const node = await setUp(t);
    await sh(await node.openSource({}), "head -c 8M /dev/urandom > file");
    const abandoned = exportVolume(node.peer, { id: "source", backup: "test" }, async (data) => {
      for await (const _ of data) throw new Error("disconnected");
    });
    await assert.rejects(abandoned, /disconnected/);
    await waitFor("the removal", () => node.ids().length === 1);

    await node.store.snapshot({ id: "draft", owner: "a/b", source: "source" }, "creating");
    const mounted = Promise.withResolvers<void>();
    void node.store.finishDraft("draft", "remove", () => new Promise(() => mounted.resolve()));
    await mounted.promise;
    const restarted = node.newStore();
    await restarted.start();
    await restarted.close("source");
    await waitFor("the recovery", () => node.ids().length === 1);
  });

  test("the error says if there is no space for a snapshot", async (t) => {
    const node = await setUp(t);
    const directory = join(node.top, "small");
    mkdirSync(directory);
    await must("mount", ["-t", "tmpfs", "-o", "size=28M", "tmpfs", directory]);
    await sh(
      await node.openSource({ directory, overcommit: 1 }),
      "head -c 15M /dev/urandom > file; sync -f .",
    );
    await assert.rejects(node.save(), /failed to take a snapshot: .* has only \S+ available/);
    assert.deepEqual(node.ids(), ["source"]);
  });
});
