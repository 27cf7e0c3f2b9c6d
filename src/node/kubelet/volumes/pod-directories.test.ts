import assert from "node:assert/strict";
import { test } from "node:test";
import { inMountNamespace, skipUnlessMounts as skip } from "#node/volumes/mounts.test-support.ts";

test("a volume is mounted once, again after an unmount, and passes mounts to the pod", { skip }, () => {
  const output = onNode(`
    show; umount $shown; show; show; grep -c "$PWD/.*empty-dir" /proc/mounts
    stat -c %a kubelet/pods/a
    mounted $shown/disk; ls $stored/disk
    call 'remove("a")'; ls kubelet/pods; ls $stored/file $stored/disk/mark | wc -l`);
  assert.equal(output, "1\n750\nmark\n2\n");
});

test(
  "removal keeps plugin volumes, stray files, and the directories of other kubelets and nodes",
  { skip },
  () => {
    const output = onNode(`
    mkdir -p $shown; touch $shown/stray; show
    mkdir -p other/pods; cd kubelet/pods
    mounted a/volumes/kubernetes.io~csi/pv/mount
    mounted b/volumes/kubernetes.io~secret/key
    mkdir c; ln -s $OLDPWD/other/pods/c c/trivet
    (cd ../..; call 'removeAll()'); find . ! -type d | sort`);
    assert.deepEqual(output.trim().split("\n"), [
      "./a/volumes/kubernetes.io~csi/pv/mount/mark",
      "./a/volumes/kubernetes.io~empty-dir/scratch/stray",
      "./b/volumes/kubernetes.io~secret/key/mark",
      "./c/trivet",
    ]);
  },
);

test("a failed mount leaves no directory that looks like an empty volume", { skip }, () => {
  assert.equal(onNode("rm -r $stored; show 2> /dev/null || echo failed; ls $(dirname $shown)"), "failed\n");
});

test("volumes stay mounted if the administrator has linked the two directories", { skip }, () => {
  const output = onNode(`
    ln -s agent kubelet; mounted $stored
    call 'unmountVolumes("a")'; ls $stored`);
  assert.equal(output, "mark\n");
});

/** The pod "a" has an emptyDir with a file at `$stored`, which `show` mounts at `$shown`. */
function onNode(script: string): string {
  const paths = `new (require('${import.meta.dirname}/../paths.ts').AgentPaths)('$PWD/agent', '', '', '$PWD/kubelet')`;
  return inMountNamespace(
    `new (require('${import.meta.dirname}/pod-directories.ts').PodDirectories)(${paths})`,
    `
    mount --make-rshared /
    volume=pods/a/volumes/kubernetes.io~empty-dir/scratch; stored=agent/$volume; shown=kubelet/$volume
    mkdir -p $stored; touch $stored/file
    show() { call "mountVolume('a', 'kubernetes.io/empty-dir', 'scratch', '$PWD/$stored')"; }
    ${script}`,
  );
}
