/** Runs a node in Docker. Docker runs in a guest, because the machine's own kernel may have cgroup v1. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { version } from "#lib/base/version.ts";
import { Machine } from "../machines/machine.ts";
import { install } from "../machines/node.ts";
import { installedSystem } from "../packages/systems.ts";
import { buildTestPackage, ownArchitecture } from "../packages/test-package.ts";
import { checkScript } from "./platform-check.ts";

const machine = new Machine(13);
before(async () => {
  await machine.startBare();
  await machine.must(`${install} --no-install-recommends docker.io docker-cli`);
});
after(() => machine.stop());

test("the image runs a node on cgroup v2, also after a restart", async () => {
  const archive = await machine.copy(await buildTestPackage("image"));
  const runDemo = `until docker exec trivet test -e /dev/shm/trivet-ready; do docker top trivet >/dev/null; sleep 2; done
    docker exec trivet trivet demo`;
  const output = await machine.must(
    `docker load --input ${archive}
    docker run --detach --privileged --name trivet localhost/trivet:${version}-${ownArchitecture} --timeout 10m
    ${runDemo}
    docker restart --time 120 trivet
    ${runDemo}
    docker exec trivet trivet check --timeout 10m
    docker rm --force --volumes trivet`,
    3000,
  );
  assert.equal(output.match(/The demo is available/g)?.length, 2);
});

test("the .deb passes the platform check in a container on cgroup v2", async (t) => {
  const image = await machine.copy(await installedSystem("debian-13"));
  const script = await machine.copy(checkScript);
  const deb = await machine.copy(await buildTestPackage("deb"));
  await machine.must(`tar -C ${image} --exclude ./srv -c . | docker import - debian`);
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
