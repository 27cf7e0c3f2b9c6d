/** Provisions volumes as the distributions' provisioners do, fills one with awkward files, and lists its content. */
import { persistentVolumeClaims } from "#kube/kinds/resources.ts";
import { must, waitFor } from "../../harness/harness.ts";
import type { SourceCluster } from "./cluster.ts";
import { manifest } from "./manifests.ts";

export interface SourceVolume {
  node: string;
  /** The directory on the node. */
  path: string;
}

/** Waits for the PVC, and creates its directory and PV. No provisioner runs, so every PVC needs this call. */
export async function provision(
  source: SourceCluster,
  namespace: string,
  claim: string,
  node: string,
): Promise<SourceVolume> {
  const { metadata, spec } = await waitFor(`the PVC ${claim}`, () =>
    source.kubectl.api.get(persistentVolumeClaims, `${namespace}/${claim}`),
  );
  const { className, provisioner, directory } = source.distribution.storage;
  const isK3s = source.distribution.name === "k3s";
  const name = `pvc-${metadata.uid}`;
  const path = isK3s
    ? `${directory}/${name}_${namespace}_${claim}`
    : `${directory}/${namespace}-${claim}-${name}`;
  const nodeAnnotation = isK3s ? "local.path.provisioner/selected-node" : "hostPathProvisionerIdentity";
  const matchExpressions = [{ key: "kubernetes.io/hostname", operator: "In", values: [node] }];
  await source.mustRun(node, ["mkdir", "-m", "777", path]);
  await source.apply(
    manifest("v1 PersistentVolume", name, {
      metadata: { annotations: { "pv.kubernetes.io/provisioned-by": provisioner, [nodeAnnotation]: node } },
      spec: {
        ...(isK3s ? { local: { path } } : { hostPath: { path, type: "DirectoryOrCreate" } }),
        accessModes: spec.accessModes,
        capacity: spec.resources?.requests,
        claimRef: {
          apiVersion: "v1",
          kind: "PersistentVolumeClaim",
          namespace,
          name: claim,
          uid: metadata.uid,
        },
        nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
        persistentVolumeReclaimPolicy: "Delete",
        storageClassName: className,
      },
    }),
  );
  return { node, path };
}

/** Writes 40 MiB, and every kind of file and attribute that a careless copy loses. */
export async function writeAwkwardFiles(directory: string): Promise<void> {
  const script = String.raw`
mkdir -p empty shared private/deep/er
head -c 40M /dev/urandom > video
for name in .hidden ./--delete 'a b*' "it's \$HOME" größe "$(printf 'new\nline')" "$(printf 'latin\351')" \
  private/deep/er/note setuid capable unreadable with-acl; do echo "$name" > "$name"; done
truncate -s 8M sparse && echo end >> sparse
mkfifo pipe
ln private/deep/er/note shared/hard-link
ln -s ../video shared/relative
ln -s /etc/hostname absolute
ln -s nowhere dangling
chown -h 1234:5678 . setuid dangling
chown -R 100999:33 private
chmod 2775 . && chmod 1777 shared && chmod 700 private && chmod 4755 setuid && chmod 0 unreadable
setfattr -n user.origin -v camera video shared
setfattr -n trusted.binary -v 0x00ff0a video
# CAP_NET_BIND_SERVICE, and an ACL that lets user 1234 read.
setfattr -n security.capability -v 0x0100000200040000000000000000000000000000 capable
setfattr -n system.posix_acl_access \
  -v 0x0200000001000600ffffffff02000400d204000004000400ffffffff10000400ffffffff20000000ffffffff with-acl
touch -h -d 2001-02-03T04:05:06Z video dangling empty`;
  await runIn(directory, script);
}

/** Returns sorted lines with each file's type, mode, owner, links, time, checksum and extended attributes. */
export async function describeFiles(directory: string): Promise<string[]> {
  const script = String.raw`
find . -maxdepth 0 -printf '%p %M %U:%G\n'
find . -mindepth 1 -printf '%p %M %U:%G %Ts' \( -type d -o -printf ' %n %l' \) -printf '\n' | cat -v
find . -type f -exec sha256sum {} +
getfattr --recursive --physical --no-dereference --dump --match=- --encoding=hex . |
  awk '/^# file/ { file = $0; next } NF { print file, $0 }'`;
  return (await runIn(directory, script)).trim().split("\n").toSorted();
}

/** Uses env, because a shell's `cd` may resolve /proc/PID/root to this host's root directory. */
function runIn(directory: string, script: string): Promise<string> {
  return must("env", ["--chdir", directory, "sh", "-ec", script]);
}
