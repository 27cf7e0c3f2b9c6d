/** Upgrades nodes that the packages of the last release have installed, in a clean root with Debian 12. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { previousRelease } from "#lib/base/old-releases.ts";
import { version } from "#lib/base/version.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { skipUnlessHistory } from "../../ops/upgrade/releases.ts";
import { bootCleanRoots } from "./clean-root.ts";
import { lastPackage } from "./last-packages.ts";
import { assertNothingRuns, upgrade } from "./lifecycle.ts";
import { buildTestPackage } from "./test-package.ts";

const copyImages = `trivet images export - ${demoImage} >demo.tar && trivet images import demo.tar`;
const printContainers = "trivet kubectl get pods -o jsonpath='{..containerID}'";

const options = { skip: skipUnlessHistory };
const ctrVersion = / v?2\./;

test("the archive keeps its containers through the upgrade and a restart", options, async (t) => {
  const [root] = await bootCleanRoots(t, "debian-12");
  const runtime = () => root.must("trivet kubectl get nodes -o jsonpath='{..containerRuntimeVersion}'");
  await root.must(`tar -xzf ${await root.copy(lastPackage("archive"))}
      trivet-${previousRelease.version}/install && rm -r trivet-${previousRelease.version}
      trivet up && trivet demo`);

  await upgrade(root, await root.copy(await buildTestPackage("archive")), version);
  assert.match(await runtime(), /^containerd:\/\/2\./);
  assert.match(await root.must("trivet ctr --version"), ctrVersion);
  await root.must(copyImages);

  const containers = await root.must(printContainers);
  await root.must("trivet restart");
  await root.must("trivet kubectl exec deployment/trivet-demo -- true");
  assert.equal(await root.must(printContainers), containers);
  assert.match(await root.must("trivet ctr --version"), ctrVersion);
  await root.must(`${copyImages} && trivet kubectl delete pods --all && trivet demo && trivet check`);

  await root.must("/opt/trivet/uninstall --purge");
  await assertNothingRuns(root);
});

test("the .deb keeps its containers and its containerd", options, async (t) => {
  const [root] = await bootCleanRoots(t, "debian-12");
  const earlier = await root.copy(lastPackage("deb"));
  await root.must(`apt-get install -y ${earlier} && trivet up && trivet demo`);

  await upgrade(root, await root.copy(await buildTestPackage("deb")), version);
  await root.must(`apt-get autoremove -y && ${copyImages}`);
  await root.reboot();
  await root.must("trivet start && trivet demo && trivet check");
  assert.match(await root.must("trivet ctr --version"), ctrVersion);

  await root.must("apt-get purge -y trivet");
  await assertNothingRuns(root);
});
