/** Tests NFS volumes on a node in a Debian VM, which is also the NFS server. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { waitFor } from "../../harness/harness.ts";
import type { Machine } from "./machine.ts";
import { install } from "./node.ts";
import type { NodeOnMachine } from "./node.ts";

/** Requires a running node on which mount.nfs is not yet installed. */
export function testNfsVolumes(machine: Machine, node: NodeOnMachine): void {
  test("an NFS volume mounts once mount.nfs is installed, and its pod terminates even if the server is down", async () => {
    const volumes = [{ name: "share", nfs: { server: "127.0.0.1", path: "/" } }];
    await node.create(
      "shared",
      { volumeMounts: [{ name: "share", mountPath: "/data", subPath: "a" }] },
      { volumes },
    );
    const events = "kubectl get events --field-selector involvedObject.name=shared";
    await waitFor("the failure", async () =>
      (await machine.must(events)).includes("mount failed: exit status 32"),
    );
    await machine.must(`${install} nfs-kernel-server && mkdir -p /srv/share && mount -t tmpfs share /srv/share &&
      exportfs -o rw,no_root_squash,no_subtree_check,fsid=0 127.0.0.1:/srv/share`);
    await machine.must("kubectl wait --for=condition=Ready --timeout=200s pod/shared");
    await node.exec("shared", "sh -c 'echo there > /data/file'");
    assert.equal(await machine.must("cat /srv/share/a/file"), "there");
    // Without the server, nfsdcld logs a read error in a loop, which floods the journal that later tests read.
    await machine.must("systemctl disable --now nfs-server && systemctl stop nfsdcld");
    await machine.must("kubectl delete pod shared --grace-period=1 --timeout=200s");
    assert.doesNotMatch(await machine.must("cat /proc/mounts"), /kubernetes\.io~nfs|volume-subpaths/);
  });
}
