/**
 * Declares every host program that Trivet runs. The preflight checks, the manual's requirements and the .deb's
 * dependencies are derived from this list, and a test rejects source that runs any other program.
 */
import { cniPlugins } from "./paths.ts";

export interface HostPackage {
  /** The first program shows whether the package is installed, and in which version. */
  programs: readonly [string, ...string[]];
  /** The package on Debian and Ubuntu, followed by other packages that provide the same programs. */
  debian: readonly [string, ...string[]];
  /** The package on RHEL 9 and 10, if Red Hat's repositories have one for both. */
  rpm?: string;
  /** The oldest supported version, unless every version works. */
  oldest?: string;
  /** The flag that prints the version, if the preflight checks compare it. */
  versionFlag?: string;
  /**
   * - `required`: no node runs without it, and `up` installs it.
   * - `default`: `up` installs it where it can, but a node runs without it.
   * - `apparmor`: `up` installs it if the kernel uses AppArmor. Otherwise containerd would apply no profile.
   * - `base`: every installation of the supported distributions has it.
   * - `fetched`: a feature installs or unpacks it on first use.
   * - `optional`: the administrator installs it for a feature.
   */
  need: "required" | "default" | "apparmor" | "base" | "fetched" | "optional";
  purpose: string;
}

/** Docker ships containerd.io, Microsoft's dev containers have the moby packages, and Ubuntu 26.04 has the stable ones. */
const containerdPackages = ["containerd", "containerd.io", "containerd-stable", "moby-containerd"] as const;

export const hostPackages: readonly HostPackage[] = [
  {
    programs: ["containerd", "containerd-shim-runc-v2"],
    debian: containerdPackages,
    oldest: "1.6",
    versionFlag: "--version",
    need: "required",
    purpose: "containers",
  },
  {
    programs: ["ctr"],
    debian: containerdPackages,
    oldest: "1.6",
    need: "required",
    purpose: "importing images",
  },
  {
    programs: ["runc"],
    debian: ["runc", "containerd.io", "runc-stable", "moby-runc"],
    oldest: "1.1",
    versionFlag: "--version",
    need: "required",
    purpose: "containers",
  },
  {
    programs: cniPlugins,
    debian: ["containernetworking-plugins", "kubernetes-cni"],
    oldest: "0.9",
    need: "required",
    purpose: "pod interfaces (CNI plugins)",
  },
  {
    programs: ["nft"],
    debian: ["nftables"],
    rpm: "nftables",
    oldest: "1.0.2",
    versionFlag: "--version",
    need: "required",
    purpose: "Services and NetworkPolicy",
  },
  {
    programs: ["ip", "bridge", "tc"],
    debian: ["iproute2"],
    rpm: "iproute iproute-tc",
    oldest: "5.9",
    versionFlag: "-V",
    need: "required",
    purpose: "the pod network",
  },
  {
    programs: ["iptables", "ip6tables", "iptables-restore", "iptables-save"],
    debian: ["iptables"],
    rpm: "iptables-nft",
    oldest: "1.8",
    versionFlag: "--version",
    need: "required",
    purpose: "host ports and host firewalls",
  },
  {
    programs: ["busybox"],
    debian: ["busybox-static", "busybox"],
    need: "required",
    purpose: "the demo image",
  },
  {
    programs: ["mount", "umount", "losetup"],
    debian: ["mount"],
    rpm: "util-linux",
    oldest: "2.36",
    need: "required",
    purpose: "volumes",
  },
  {
    programs: ["mkfs.ext4", "chattr", "e2fsck", "filefrag", "lsattr", "resize2fs"],
    debian: ["e2fsprogs"],
    rpm: "e2fsprogs",
    oldest: "1.46",
    need: "default",
    purpose: "size limits of local volumes",
  },
  {
    programs: ["apparmor_parser"],
    debian: ["apparmor"],
    oldest: "3.0",
    need: "apparmor",
    purpose: "containers, if the kernel uses AppArmor",
  },
  {
    programs: names(`setpriv blkdiscard blkid blockdev fallocate flock fsck fsfreeze lsblk mountpoint
      nsenter setsid unshare wipefs`),
    debian: ["util-linux"],
    rpm: "util-linux",
    oldest: "2.36",
    versionFlag: "--version",
    need: "base",
    purpose: "volumes, add-ons and the lab",
  },
  {
    programs:
      names(`sync cat chgrp chmod chown cksum cp cut date dd df dirname du env head id ln ls mkdir mkfifo mknod
      mktemp mv readlink rm rmdir sha256sum sleep sort stat tail timeout touch tr true truncate uname`),
    debian: ["coreutils"],
    rpm: "coreutils",
    oldest: "8.32",
    need: "base",
    purpose: "files; uutils 0.8 or later also works",
  },
  { programs: ["sh"], debian: ["dash"], rpm: "bash", need: "base", purpose: "scripts" },
  { programs: ["bash"], debian: ["bash"], rpm: "bash", oldest: "5.1", need: "base", purpose: "scripts" },
  { programs: ["awk"], debian: ["mawk"], rpm: "gawk", need: "base", purpose: "scripts" },
  {
    programs: ["find", "xargs"],
    debian: ["findutils"],
    rpm: "findutils",
    oldest: "4.8",
    need: "base",
    purpose: "scripts",
  },
  { programs: ["grep"], debian: ["grep"], rpm: "grep", oldest: "3.6", need: "base", purpose: "scripts" },
  { programs: ["sed"], debian: ["sed"], rpm: "sed", oldest: "4.7", need: "base", purpose: "scripts" },
  {
    programs: ["hostname"],
    debian: ["hostname"],
    rpm: "hostname",
    need: "base",
    purpose: "the lab and shared volumes",
  },
  {
    programs: ["tar"],
    debian: ["tar"],
    rpm: "tar",
    oldest: "1.34",
    need: "base",
    purpose: "copies and backups of volumes",
  },
  {
    programs: ["getent", "getconf", "ldconfig", "ldd"],
    debian: ["libc-bin"],
    rpm: "glibc-common",
    oldest: "2.34",
    need: "base",
    purpose: "users and shared libraries",
  },
  {
    programs: ["groupadd"],
    debian: ["passwd"],
    rpm: "shadow-utils",
    oldest: "4.8",
    need: "base",
    purpose: "the trivet and microk8s groups",
  },
  {
    programs: ["wg"],
    debian: ["wireguard-tools"],
    rpm: "wireguard-tools",
    oldest: "1.0",
    need: "fetched",
    purpose: "WireGuard",
  },
  {
    programs: ["wireguard-go", "wireguard"],
    debian: ["wireguard-go"],
    need: "fetched",
    purpose: "WireGuard, if the kernel lacks it; Ubuntu 22.04 uses the second name",
  },
  {
    programs: ["nginx"],
    debian: ["nginx"],
    oldest: "1.22",
    need: "fetched",
    purpose: "ingress, with the Lua, stream and njs modules",
  },
  {
    programs: ["docker-registry"],
    debian: ["docker-registry"],
    oldest: "2.7",
    need: "fetched",
    purpose: "the registry",
  },
  {
    programs: ["slirp4netns"],
    debian: ["slirp4netns"],
    oldest: "1.0",
    need: "fetched",
    purpose: "a lab's internet access",
  },
  {
    programs: ["restic"],
    debian: ["restic"],
    oldest: "0.12",
    need: "fetched",
    purpose: "volume data in backups",
  },
  {
    programs: ["drbdmeta", "drbdsetup-84"],
    debian: ["drbd-utils"],
    oldest: "9.15",
    need: "fetched",
    purpose: "replicated volumes",
  },
  {
    programs: ["nfsdcld"],
    debian: ["nfs-kernel-server"],
    rpm: "nfs-utils",
    oldest: "2.5",
    need: "fetched",
    purpose: "shared volumes",
  },
  {
    programs: ["gpgv"],
    debian: ["gpgv"],
    rpm: "gnupg2",
    oldest: "2.2",
    need: "fetched",
    purpose: "verifying the signature of an upgrade",
  },
  {
    programs: ["rsync"],
    debian: ["rsync"],
    rpm: "rsync",
    oldest: "3.2",
    need: "fetched",
    purpose: "migration",
  },
  {
    programs: ["npm"],
    debian: ["npm"],
    rpm: "npm",
    oldest: "8.5",
    need: "fetched",
    purpose: "running from a clone",
  },
  {
    programs: ["apt-get", "apt-cache"],
    debian: ["apt"],
    oldest: "2.2",
    need: "optional",
    purpose: "installing missing packages, and finding updates",
  },
  {
    programs: ["dpkg-deb", "dpkg", "dpkg-query"],
    debian: ["dpkg"],
    oldest: "1.21",
    need: "optional",
    purpose: "unpacking and identifying packages",
  },
  {
    programs: ["systemctl", "busctl", "journalctl", "systemd-inhibit", "systemd-run"],
    debian: ["systemd"],
    rpm: "systemd",
    oldest: "249",
    need: "optional",
    purpose: "starting at boot, and graceful shutdown",
  },
  {
    programs: ["modprobe"],
    debian: ["kmod"],
    rpm: "kmod",
    need: "optional",
    purpose: "kernels with modules",
  },
  {
    programs: ["restorecon"],
    debian: ["policycoreutils"],
    rpm: "policycoreutils",
    need: "optional",
    purpose: "installing the archive on hosts with SELinux",
  },
  {
    programs: ["firewall-cmd"],
    debian: ["firewalld"],
    rpm: "firewalld",
    oldest: "1.0",
    need: "optional",
    purpose: "hosts that run firewalld",
  },
  {
    programs: ["nmcli"],
    debian: ["network-manager"],
    rpm: "NetworkManager",
    oldest: "1.22",
    need: "optional",
    purpose: "hosts that run NetworkManager",
  },
  {
    programs: ["dmsetup"],
    debian: ["dmsetup"],
    rpm: "device-mapper",
    need: "optional",
    purpose: "backups of replicated volumes without a pause",
  },
  {
    programs: ["lvm"],
    debian: ["lvm2"],
    rpm: "lvm2",
    oldest: "2.03",
    need: "optional",
    purpose: "LVM volumes",
  },
  {
    programs: ["mkfs.xfs", "xfs_growfs", "xfs_io", "xfs_repair"],
    debian: ["xfsprogs"],
    rpm: "xfsprogs",
    oldest: "5.13",
    need: "optional",
    purpose: "XFS volumes",
  },
  {
    programs: ["btrfs", "mkfs.btrfs"],
    debian: ["btrfs-progs"],
    oldest: "5.16",
    need: "optional",
    purpose: "Btrfs volumes",
  },
  {
    programs: ["mount.nfs"],
    debian: ["nfs-common"],
    rpm: "nfs-utils",
    oldest: "2.5",
    need: "optional",
    purpose: "NFS volumes",
  },
  {
    programs: ["iscsiadm"],
    debian: ["open-iscsi"],
    rpm: "iscsi-initiator-utils",
    oldest: "2.1",
    need: "optional",
    purpose: "iSCSI volumes",
  },
  {
    programs: ["multipath"],
    debian: ["multipath-tools"],
    rpm: "device-mapper-multipath",
    oldest: "0.8",
    need: "optional",
    purpose: "multipath disks",
  },
  {
    programs: ["sudo"],
    debian: ["sudo"],
    rpm: "sudo",
    oldest: "1.9",
    need: "optional",
    purpose: "the trivet and microk8s groups; sudo-rs also works",
  },
  {
    programs: ["ssh"],
    debian: ["openssh-client"],
    rpm: "openssh-clients",
    oldest: "8.7",
    need: "optional",
    purpose: "migration from other machines",
  },
  {
    programs: ["docker", "podman", "buildah"],
    debian: ["docker.io", "podman", "buildah"],
    need: "optional",
    purpose: "loading built images; any of the three",
  },
  {
    programs: ["git"],
    debian: ["git"],
    rpm: "git",
    oldest: "2.31",
    need: "optional",
    purpose: "upgrading a clone",
  },
];

export function packageOf(program: string): HostPackage | undefined {
  return hostPackages.find(({ programs }) => programs.includes(program));
}

function names(list: string): [string, ...string[]] {
  return list.split(/\s+/) as [string, ...string[]];
}
