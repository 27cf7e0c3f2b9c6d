/** Checks the kernel, the container, the security modules and the file system on which a node runs. Changes nothing. */
import { constants, existsSync } from "node:fs";
import { access } from "node:fs/promises";
import { dirname, join } from "node:path";
import { readIdentity } from "#cluster/state/identity.ts";
import { hasCode } from "#lib/base/errors.ts";
import { readConfinement } from "#lib/host/confinement.ts";
import type { Confinement } from "#lib/host/confinement.ts";
import { mountIdOf, mountTable } from "#lib/host/host-mounts.ts";
import { readKernelFile } from "#lib/host/kernel-file.ts";
import { executableDirectories, isOnReadOnlyMount } from "#lib/host/paths.ts";
import { areSandboxSysctlsDenied } from "#node/kubelet/sandbox-sysctls.ts";
import { failure, failuresFirst } from "#ops/diagnostics/problem.ts";
import type { Note, Problem } from "#ops/diagnostics/problem.ts";
import { standardCniDirectories } from "#network/cni/standard-plugins.ts";
import { kernelProblems } from "./host-kernel.ts";

export interface PlatformOptions {
  /** The `cni` setting. Defaults to that of the node in the data directory. */
  cni?: string | undefined;
  /** The directory that contains /proc, /sys and /etc. */
  root?: string;
}

/** Threads count as PIDs. These are rough numbers for a node with containerd, and for a small pod with its shim. */
const pidsPerNode = 64;
const pidsPerPod = 20;
const defaultMaxPods = 110;

/** Needs root. The data directory need not exist. A failure means that the node cannot run pods. */
export async function platformProblems(
  dataDir: string,
  { cni = readIdentity(dataDir)?.settings.cni, root = "/" }: PlatformOptions = {},
): Promise<(Problem | Note)[]> {
  const confinement = await readConfinement(root);
  // Most other findings would be consequences of this one.
  const denied = await privilegeProblem(confinement, root);
  if (denied) return [denied];
  return failuresFirst([
    ...(cni === "none" ? externalCniProblems(root) : await kernelProblems(confinement, root)),
    ...(await pidLimitProblems(root)),
    ...(await Array.fromAsync(containerProblems(confinement))),
    ...(await Array.fromAsync(securityModuleProblems(root))),
    ...fileSystemProblems(dataDir, fileSystemOf(dataDir)),
  ]);
}

/** `type` is the name of the file system in the mount table. */
export function fileSystemProblems(dataDir: string, type: string): (Problem | Note)[] {
  const title = `${dataDir} is on a file system of type ${type}`;
  const nextStep = `Mount a volume or a local ext4, XFS or Btrfs file system at ${dataDir}, or choose another --data-dir.`;
  const problem = (severity: (Problem | Note)["severity"], cause: string): (Problem | Note)[] => [
    { severity, title, cause, nextStep },
  ];
  if (/^(vfat|exfat|msdos)$/.test(type))
    return problem("failure", "It cannot store the owners, links and sockets that a node needs.");
  if (/^(overlay|fuse\.fuse-overlayfs|ecryptfs)$/.test(type))
    return problem(
      "note",
      "Each image layer and container is a full copy there, which takes more time and space.",
    );
  if (/^(nfs4?|cifs|smb3|9p|virtiofs|vboxsf|ceph|fuse.*)$/.test(type))
    return problem(
      "warning",
      "The datastore relies on locks and flushes that shared and FUSE file systems may not honor.",
    );
  if (/^(tmpfs|ramfs)$/.test(type))
    return problem("warning", "The node's data uses memory, and is lost at the next boot.");
  return [];
}

function externalCniProblems(root: string): Problem[] {
  const readOnly = Object.values(standardCniDirectories).filter((path) =>
    isOnReadOnlyMount(join(root, path)),
  );
  if (readOnly.length === 0) return [];
  return [
    failure(
      "Another CNI plugin cannot be installed",
      `The file system of ${readOnly.join(" and ")} is read-only.`,
      "Mount writable directories there, or use the built-in network.",
    ),
  ];
}

async function privilegeProblem(confinement: Confinement, root: string): Promise<Problem | undefined> {
  const causes = (["CAP_SYS_ADMIN", "CAP_NET_ADMIN"] as const)
    .filter((name) => !confinement.has(name))
    .map((name) => `${name} is missing`);
  // On cgroup v1, /sys/fs/cgroup itself is normally read-only.
  const cgroups = existsSync(join(root, "sys/fs/cgroup/cgroup.controllers"))
    ? "/sys/fs/cgroup"
    : "/sys/fs/cgroup/memory";
  if (await isReadOnly(join(root, cgroups, "cgroup.procs"))) causes.push(`${cgroups} is read-only`);
  if (await isReadOnly(join(root, "proc/sys/net/ipv4/ip_forward"))) causes.push("/proc/sys/net is read-only");
  if (causes.length === 0) return undefined;
  return {
    severity: "failure",
    title: "Trivet lacks the privileges to run pods",
    cause: `${causes.join(", ")}.`,
    nextStep:
      confinement.container === "lxc"
        ? 'Enable nesting for the container: "security.nesting=true" in LXD and Incus, or "features: nesting=1" in Proxmox.'
        : 'Run Trivet as root. Start a container with --privileged, or set "privileged": true in devcontainer.json.',
  };
}

async function* containerProblems(confinement: Confinement): AsyncGenerator<Problem | Note> {
  if (confinement.isInUserNamespace)
    yield {
      severity: "note",
      title: "This is an unprivileged container",
      cause:
        "In a user namespace, local volumes have no size limit, block and replicated volumes are unavailable, and privileged pods may fail.",
      nextStep: "If you need these features, use a privileged container or a virtual machine.",
    };
  if (await areSandboxSysctlsDenied(confinement, executableDirectories().join(":")))
    yield {
      severity: "warning",
      title: "The container's AppArmor profile prevents runc from setting sysctls",
      cause:
        "Pods that set sysctls do not start, and pods need NET_BIND_SERVICE to listen on ports below 1024.",
      nextStep: "Update LXC, LXD, Incus or Proxmox on the host, and restart the container.",
    };
}

/** In a container, the root of the cgroup tree also holds the pods. A machine's own root cgroup has no limit. */
async function pidLimitProblems(root: string): Promise<(Problem | Note)[]> {
  const read = async (file: string): Promise<number> =>
    Number.parseInt(
      (await readKernelFile(join(root, "sys/fs/cgroup", file))) ||
        (await readKernelFile(join(root, "sys/fs/cgroup/pids", file))),
    );
  const [limit, used] = [await read("pids.max"), await read("pids.current")];
  const pods = Math.floor((limit - Math.max(used, pidsPerNode)) / pidsPerPod);
  if (Number.isNaN(pods) || pods >= defaultMaxPods) return [];
  const usage = `The container uses ${used} of its ${limit} processes and threads`;
  const nextStep =
    'Raise the limit: "--pids-limit -1" in Docker and Podman, "limits.processes" in LXD and Incus, or "lxc.cgroup2.pids.max" in LXC and Proxmox.';
  const title = "The container has a PID limit";
  return pods < 1
    ? [{ severity: "failure", title, cause: `${usage}, which leaves too few to start pods.`, nextStep }]
    : [
        {
          severity: "note",
          title,
          cause: `${usage}, which leaves enough for about ${pods} more small pods.`,
          nextStep,
        },
      ];
}

async function* securityModuleProblems(root: string): AsyncGenerator<Problem | Note> {
  const read = (path: string): Promise<string> => readKernelFile(join(root, path));
  if ((await read("sys/fs/selinux/enforce")).startsWith("1"))
    yield {
      severity: "note",
      title: "SELinux is enforcing",
      cause:
        "Trivet has no SELinux policy and is untested with one. SELinux does not confine its pods, and may deny operations of the node.",
      nextStep:
        'If pods fail, run "ausearch -m avc -ts recent". To allow what it lists, run "setenforce 0" and set SELINUX=permissive in /etc/selinux/config.',
    };
  const isTarConfined = /^tar \(enforce\)$/m.test(await read("sys/kernel/security/apparmor/profiles"));
  if (isTarConfined && !/^\s*capability\b/m.test(await read("etc/apparmor.d/local/tar")))
    yield {
      severity: "warning",
      title: "AppArmor confines tar",
      cause:
        "Volume backups cannot restore device files, file capabilities, setgid bits or trusted attributes.",
      nextStep:
        'Add the line "capability fsetid mknod setfcap sys_admin," to /etc/apparmor.d/local/tar, and run "systemctl reload apparmor".',
    };
}

function isReadOnly(path: string): Promise<boolean> {
  return access(path, constants.W_OK).then(
    () => false,
    (error: unknown) => hasCode(error, "EROFS", "EACCES", "EPERM"),
  );
}

function fileSystemOf(path: string): string {
  if (!existsSync(path)) return fileSystemOf(dirname(path));
  const mountId = mountIdOf(path);
  return mountTable().find(({ id }) => id === mountId)?.type ?? "unknown";
}
