/** Builds the files that all guests have in common: the disk from which they start, and Trivet's source. */
import { mkdirSync } from "node:fs";
import { homedir } from "node:os";
import { join, resolve } from "node:path";
import { must } from "../harness/harness.ts";
import { Machine } from "../install/machines/machine.ts";

export const stateDir = resolve(
  process.env["TRIVET_GUESTS"] ??
    join(process.env["XDG_CACHE_HOME"] ?? join(homedir(), ".cache"), "trivet-guests"),
);
export const baseDisk = join(stateDir, "base");
/** Every guest mounts this directory at /opt/trivet. */
export const sourceDir = join(stateDir, "source");

export async function buildBaseDisk(): Promise<void> {
  mkdirSync(stateDir, { recursive: true });
  await new Machine(12).derive(baseDisk, {
    installed: "containerd,runc,containernetworking-plugins,iptables,nftables,libatomic1,fio,xfsprogs",
    available: "drbd-utils,nfs-kernel-server,nfs-common,restic",
    setUp: join(import.meta.dirname, "set-up-disk.sh"),
  });
}

/** Copies a checkout's working tree. The host builds the bundle, which would take a guest a minute. */
export async function publishSource(checkout: string): Promise<void> {
  const script = `mkdir -p "$2" && cd "$2"
    if ! cmp -s "$1/node_modules/.package-lock.json" installed; then
      test -x "$1/node_modules/.bin/node"
      rm -rf node_modules installed
      tar -C "$1" --exclude=node_modules/.cache -c node_modules | tar -x
      cp node_modules/.package-lock.json installed
    fi
    rm -rf next && mkdir -p next src
    tar -C "$1" --exclude='*.test*.ts' --exclude=testdata -c src trivet package.json | tar -xC next
    mv src next/.previous && mv next/* .
    rm -rf next
    mount -t tmpfs tmpfs /opt
    mount --mkdir --no-canonicalize --bind . /opt/trivet
    TRIVET_DATA_DIR=/nonexistent /opt/trivet/trivet --compile`;
  const shell = ["bash", "-eo", "pipefail", "-c", script, "bash"];
  await must("unshare", ["--mount", "--net", ...shell, resolve(checkout), sourceDir]);
}
