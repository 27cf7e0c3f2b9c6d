import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { startProcess } from "#lib/host/subprocess.ts";
import { findUnmountingLine, killContainers } from "./containers.ts";

test("a failed script is an error only while containers remain", async (t) => {
  const killer = { program: "false", socket: `/nonexistent/${process.pid}.sock` };
  const shim = await startProcess(
    "bash",
    ["-c", 'exec -a containerd-shim bash -c "echo; read" -address "$0"', killer.socket],
    {
      stdio: ["pipe", "pipe", "pipe"],
    },
  );
  t.after(() => shim.kill());
  await once(shim.stdout, "data");
  await assert.rejects(killContainers(killer, 0), /false failed/);
  shim.kill();
  await killContainers(killer);
});

test("a script is unsafe only if it unmounts a disk that k3s has", () => {
  const line = "do_unmount_and_remove '/var/lib/rancher/k3s'";
  const mounts = ["/", "/run/k3s/rootfs", "/var/lib/rancher"];
  const withDisk = [...mounts, "/var/lib/rancher/k3s/storage"];
  assert.equal(findUnmountingLine(`set -x\n${line}\n`, withDisk), line);
  assert.equal(findUnmountingLine(line, mounts), undefined);
  assert.equal(findUnmountingLine(`do_unmount_and_remove '/run/k3s'\n# ${line}`, withDisk), undefined);
});
