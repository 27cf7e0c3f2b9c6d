/** Upgrades nodes that the packages of earlier releases have installed, in a clean root with Debian 12. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { version } from "#lib/base/version.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { waitFor } from "../../harness/harness.ts";
import { skipUnlessCommit } from "../../ops/upgrade/releases.ts";
import { bootCleanRoots } from "./clean-root.ts";
import { earlierPackage, packagedReleases } from "./earlier-packages.ts";
import { assertNothingRuns, upgrade } from "./lifecycle.ts";
import { buildTestPackage } from "./test-package.ts";

const copyImages = `trivet images export - ${demoImage} >demo.tar && trivet images import demo.tar`;
const printContainers = "trivet kubectl get pods -o jsonpath='{..containerID}'";

for (const release of packagedReleases) {
  const options = { skip: skipUnlessCommit(release.commit) };
  // The packages of later releases contain containerd 2.
  const [runtimeVersion, ctrVersion] = ["0.2.0", "0.3.0"].includes(release.version)
    ? [/^containerd:\/\/1\.6/, / 1\.6/]
    : [/^containerd:\/\/2\.1\./, / v?2\.1\./];

  test(
    `the archive of ${release.version} keeps its containers, and runs containerd 2 after a restart`,
    options,
    async (t) => {
      const [root] = await bootCleanRoots(t, "debian-12");
      const runtime = () => root.must("trivet kubectl get nodes -o jsonpath='{..containerRuntimeVersion}'");
      await root.must(`tar -xzf ${await root.copy(earlierPackage(release, "archive"))}
      trivet-${release.version}/install && rm -r trivet-${release.version}
      trivet up && trivet demo`);

      await upgrade(root, await root.copy(await buildTestPackage("archive")), version);
      assert.match(await runtime(), runtimeVersion);
      assert.match(await root.must("trivet ctr --version"), ctrVersion);
      await root.must(copyImages);

      const containers = await root.must(printContainers);
      await root.must("trivet restart");
      await waitFor("containerd 2", async () => (await runtime()).startsWith("containerd://2."));
      await root.must("trivet kubectl exec deployment/trivet-demo -- true");
      assert.equal(await root.must(printContainers), containers);
      assert.match(await root.must("trivet ctr --version"), / v?2\./);
      await root.must(`${copyImages} && trivet kubectl delete pods --all && trivet demo && trivet check`);

      await root.must("/opt/trivet/uninstall --purge");
      await assertNothingRuns(root);
    },
  );

  test(`the .deb of ${release.version} keeps its containers and its containerd`, options, async (t) => {
    const [root] = await bootCleanRoots(t, "debian-12");
    const earlier = await root.copy(earlierPackage(release, "deb"));
    await root.must(`apt-get install -y ${earlier} && trivet up && trivet demo`);

    await upgrade(root, await root.copy(await buildTestPackage("deb")), version);
    await root.must(`apt-get autoremove -y && ${copyImages}`);
    await root.reboot();
    await root.must("trivet start && trivet demo && trivet check");
    assert.match(await root.must("trivet ctr --version"), ctrVersion);

    await root.must("apt-get purge -y trivet");
    await assertNothingRuns(root);
  });
}
