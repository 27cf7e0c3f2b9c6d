/** Runs a node in Docker. Docker runs in a guest, because the machine's own kernel may have cgroup v1. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Machine } from "../machines/machine.ts";
import { install } from "../machines/node.ts";
import { installedSystem } from "../packages/systems.ts";
import { buildTestPackage } from "../packages/test-package.ts";
import { checkScript } from "./platform-check.ts";

test("the .deb passes the platform check in a container on cgroup v2", async (t) => {
  const machine = new Machine(13);
  t.after(() => machine.stop());
  await machine.startBare();
  const image = await machine.copy(await installedSystem("debian-13"));
  const script = await machine.copy(checkScript);
  const deb = await machine.copy(await buildTestPackage("deb"));
  await machine.must(`
    ${install} --no-install-recommends docker.io docker-cli
    tar -C ${image} --exclude ./srv -c . | docker import - debian`);
  const output = await machine.must(
    `docker run --rm --init --privileged --cgroupns private --memory 1g --cpus 0.9 \
      --volume /media:/media:ro --volume ${image}/srv:/srv:ro debian ${script} ${deb} 2>&1`,
    3000,
  );
  t.diagnostic(output);
  assert.match(output, /^cgroups: cgroup2fs$/m);
  assert.match(output, /^data directory: overlayfs$/m);
  assert.match(output, /^memory: (1Gi|1048576Ki)$/m);
  assert.match(output, /^cpu: 900m$/m);
});
