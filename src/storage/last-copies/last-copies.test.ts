import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "#lib/async/system-clock.ts";
import { StatusError } from "#lib/base/errors.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { registryObject } from "#kube/contracts/registry.ts";
import { catalogueKey, catalogueName, reportAnnotation } from "#kube/contracts/shared-images.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { imageOf } from "#node/kubelet/image-sharing/images.test-support.ts";
import { LocalImages } from "#node/kubelet/image-sharing/local-images.ts";
import { repositoriesPath } from "#addons/registry/layout.ts";
import { VolumeStore } from "#storage/local/node/store.ts";
import { driverName } from "#storage/local/plan/calls.ts";
import { checkRemoval } from "./check.ts";
import { findInCluster, needsRegistryOf } from "./in-cluster.ts";
import { listKeptEntries } from "./on-disk.ts";
import { LastCopyError, requireDecision } from "./policy.ts";
import type { Decision, Removal } from "./policy.ts";

test("no removal takes a last copy unless a flag says what happens to it", () => {
  const kinds = ["volume", "image", "former-cluster", "registry", "replicated-volume"] as const;
  const accepted = (removal: Removal, decision: Decision): number =>
    kinds.filter((kind) => {
      try {
        requireDecision([{ kind, id: "", description: "the data" }], removal, decision);
        return true;
      } catch (error) {
        assert.ok(error instanceof LastCopyError);
        assert.match(error.message, /--discard-last-copy.*\n {2}the data$/);
        return false;
      }
    }).length;
  // How many of the kinds, in their order, each of no flag, --yes, --keep-volumes and --discard-last-copy accepts.
  for (const [command, removesMember, endsCluster, expected] of [
    ["reset", false, false, [0, 0, 5, 5]],
    ["reset", false, true, [0, 4, 5, 5]],
    ["leave", true, false, [0, 3, 3, 5]],
    ["remove-node", true, false, [0, 0, 3, 5]],
    ["remove-node", true, true, [0, 0, 3, 5]],
    ["microk8s", true, false, [0, 0, 3, 5]],
    ["microk8s", false, true, [0, 0, 5, 5]],
  ] as const) {
    const decisions = [{}, { yes: true }, { keepVolumes: true }, { discardLastCopy: true }];
    const actual = decisions.map((each) => accepted({ command, removesMember, endsCluster }, each));
    assert.deepEqual(actual, expected, command);
  }
});

test("the cluster knows what only a dead node has, and a failed read is an error", async () => {
  const api = new TestApi();
  const [once, twice] = [imageOf(["a"], { name: "a.test/once:1" }), imageOf(["b"])];
  const node = (name: string, ids: string[], images: string[][]) =>
    api.put("nodes", {
      metadata: {
        name,
        labels: { host: name },
        annotations: { [reportAnnotation]: JSON.stringify(Object.fromEntries(ids.map((id) => [id, true]))) },
      },
      status: { nodeInfo: { architecture: "amd64" }, images: images.map((names) => ({ names })) },
    });
  node("n1", [twice.id], [["a.test/both:1"]]);
  const pulled = ["a.test/pulled@sha256:0", "a.test/pulled:1"];
  node("n2", [once.id, twice.id], [["a.test/both:1"], ["a.test/own:1"], pulled, ["trivet.local/demo:0.1"]]);
  api.put("configmaps", {
    metadata: { namespace: "kube-system", name: catalogueName },
    data: { [catalogueKey]: JSON.stringify({ images: [once, twice] }) },
  });
  api.put("configmaps", { metadata: registryObject, data: { primary: "n2" } });
  const volume = (name: string, spec: object, phase = "Bound") =>
    api.put("persistentvolumes", {
      metadata: { name },
      spec: { claimRef: { namespace: "shop", name }, persistentVolumeReclaimPolicy: "Delete", ...spec },
      status: { phase },
    });
  const local = (volumeHandle: string) => ({ csi: { driver: driverName, volumeHandle } });
  const on = (...values: string[]) => ({
    nodeAffinity: {
      required: { nodeSelectorTerms: [{ matchExpressions: [{ key: "host", operator: "In", values }] }] },
    },
  });
  volume("ledger", { ...local("n2/ledger"), ...on("n2") });
  volume("other", local("n1/other"));
  volume("deleted", local("n2/deleted"), "Released");
  volume("by-hand", on("n2"));
  volume("zonal", on("n1", "n2"));
  const find = async (name: string) =>
    (await findInCluster(api.client, name)).map((each) => each.description);
  const found = await find("n2");
  assert.match(found.pop()!, /registry's images/);
  assert.deepEqual(found, [
    "volume of PVC shop/ledger",
    "volume of PVC shop/by-hand",
    "imported image a.test/once:1",
    "imported image a.test/own:1",
  ]);
  assert.deepEqual([await find("n1"), await find("n3")], [["volume of PVC shop/other"], []]);
  for (const plural of ["nodes", "configmaps", "persistentvolumes"]) {
    api.fault = ({ path }) =>
      path.endsWith(plural) ? new StatusError("InternalError", "failed") : undefined;
    await assert.rejects(find("n2"), /failed/);
  }
});

test("the registry depends on a node unless a Ready node has a complete copy", () => {
  for (const [copy, readyNodes, expected] of [
    [{ currentCopy: "n2" }, ["n1", "n2"], []],
    [{}, ["n1", "n2"], ["n1"]],
    [{ currentCopy: "n2" }, ["n1"], ["n1"]],
    [{ currentCopy: "n2" }, ["n2"], ["n2"]],
  ] as const) {
    const registry = {
      placement: { primary: "n1", standby: "n2", ...copy },
      readyNodes: [...readyNodes],
    };
    assert.deepEqual(
      ["n1", "n2", "n3"].filter((node) => needsRegistryOf(registry, node)),
      expected,
    );
  }
});

test("a node that cannot ask its cluster lists what a reset deletes, and keeps all of it on request", async (t) => {
  const dataDir = temporaryDirectory(t);
  const store = new VolumeStore({
    directory: join(dataDir, "storage"),
    clock: systemClock,
    logger: silentLogger,
  });
  await store.start();
  for (const [id, directory] of [["inside"], ["outside", temporaryDirectory(t)]] as const) {
    const placement = {
      enforcement: "none",
      fsType: "ext4",
      overcommit: 1,
      ...(directory && { directory }),
    } as const;
    await store.create({ id, owner: `shop/${id}`, placement, sizeBytes: 1, isBlock: false });
  }
  const images = new LocalImages(join(dataDir, "shared-images"));
  images.createDirectories();
  images.set({ image: imageOf(["a"]), blobs: [], stage: "installed" });
  const former = "before-join-20260101T000000Z";
  for (const path of [join("registry", repositoriesPath), former])
    mkdirSync(join(dataDir, path), { recursive: true });
  const check = (decision: Decision) =>
    checkRemoval({ command: "reset", dataDir, warn: assert.fail }, decision);
  assert.deepEqual(
    (await check({ yes: true })).map(({ kind, id }) => `${kind} ${id}`),
    ["volume inside", "image site.test/app:1", "registry ", `former-cluster ${former}`],
  );
  // The node may belong to a cluster that continues.
  writeFileSync(join(dataDir, "node.json"), "{");
  await assert.rejects(check({ yes: true }), /--keep-volumes.*\n {2}volume of PVC shop\/inside/);
  assert.equal((await check({ yes: true, keepVolumes: true })).length, 4);
  assert.deepEqual(listKeptEntries(dataDir), ["shared-images", "registry", former]);
});
