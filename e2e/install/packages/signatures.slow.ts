/** Follows signed releases with apt and `trivet upgrade latest`, across a change of keys. The keys are throwaway ones. */
import assert from "node:assert/strict";
import { appendFileSync, globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { version } from "#lib/base/version.ts";
import { SigningKeys } from "#release/signing-keys.test-support.ts";
import { must, root as checkout } from "../../harness/harness.ts";
import { bootCleanRoots } from "./clean-root.ts";
import { repository, startForge } from "./forge.ts";
import { buildTestRelease, nextVersion } from "./test-package.ts";

/** Builds a release that the keys sign, and that trusts them. */
async function publish(keys: SigningKeys, releaseVersion: string, ...names: string[]): Promise<string> {
  const publicKeys = join(keys.home, "public.asc");
  writeFileSync(publicKeys, keys.publicKeys(...names));
  const directory = await buildTestRelease("deb", "--version", releaseVersion, "--keys", publicKeys);
  const env = { TRIVET_RELEASE_DIR: directory, TRIVET_SIGNING_KEY: keys.secretKeys(...names) };
  await must(join(checkout, "scripts/release"), ["sign"], { env });
  return directory;
}

async function copyOf(release: string): Promise<string> {
  const copy = mkdtempSync("/var/lib/changed-");
  await must("cp", ["-RT", release, copy]);
  return copy;
}

test("signed releases on Debian 13", async (t) => {
  using keys = new SigningKeys("old", "new", "stranger");
  const first = await publish(keys, version, "old");
  const next = await publish(keys, nextVersion, "old", "new");
  const [root] = await bootCleanRoots(t, "debian-13");
  const forge = await startForge(t, root);
  const serve = (release: string, directory: string) =>
    forge.releases.set((forge.latest = release), directory);
  const refusal = async (args: string) => {
    const { code, stderr } = await root.run(`trivet upgrade ${args}`);
    assert.equal(code, 1, stderr);
    return stderr;
  };

  await t.test("apt installs from the repository, and the node then contacts no server", async () => {
    serve(version, first);
    await root.must(`cd /usr/share/keyrings && curl -fsSL -o trivet.asc ${repository}/releases/latest/download/release-keys.asc
      cd /etc/apt/sources.list.d && curl -fsSLO ${repository}/releases/latest/download/trivet.sources
      apt-get update --error-on=any && apt-get install -y --no-install-recommends trivet`);
    forge.requests.length = 0;
    await root.must("trivet up && trivet status && trivet check");
    assert.deepEqual(forge.requests, []);
    assert.match(await root.must("trivet upgrade latest"), /already: nothing to do/);
  });

  await t.test("a changed, unsigned or substituted release is refused", async () => {
    const changed = await copyOf(next);
    const [sums, signature] = [join(changed, "SHA256SUMS"), join(changed, "SHA256SUMS.asc")];
    serve(nextVersion, changed);
    appendFileSync(globSync(`${changed}/*.deb`)[0]!, "\n");
    assert.match(await refusal("latest"), /does not match its SHA-256 checksum/);
    appendFileSync(sums, "\n");
    assert.match(await refusal("latest"), /does not match its signature/);
    writeFileSync(signature, keys.sign(readFileSync(sums), "stranger"));
    assert.match(await refusal(`${nextVersion} --allow-unsigned`), /signed with the unknown key/);
    rmSync(signature);
    for (const args of ["latest", `latest --release-source ${repository}/releases/latest/download`])
      assert.match(await refusal(args), /there is no SHA256SUMS.asc/);
    serve(nextVersion, first);
    assert.match(await refusal(nextVersion), /has no package of/);
  });

  await t.test("an unsigned mirror works only with --allow-unsigned", async () => {
    const unsigned = await copyOf(next);
    rmSync(join(unsigned, "SHA256SUMS.asc"));
    serve(nextVersion, unsigned);
    const fromMirror = `trivet upgrade ${nextVersion} --dry-run --release-source ${repository}/releases/latest/download 2>&1`;
    const accepted = /signature is not verified.*The checks have passed/s;
    assert.match(await root.must(`${fromMirror} --allow-unsigned`), accepted);
    await assert.rejects(root.must(fromMirror), /there is no SHA256SUMS.asc/);
    assert.match(await refusal("latest"), /there is no SHA256SUMS.asc/);
  });

  await t.test(
    "the latest release brings the new key, and an older one cannot pose as the latest",
    async () => {
      serve(nextVersion, next);
      assert.match(await root.must("trivet upgrade latest"), new RegExp(`runs ${nextVersion}$`));
      await must(join(checkout, "scripts/release"), ["sign"], {
        env: { TRIVET_RELEASE_DIR: next, TRIVET_SIGNING_KEY: keys.secretKeys("new") },
      });
      assert.match(await root.must("trivet upgrade latest"), /already: nothing to do/);
      assert.match(
        await root.must("apt-get update --error-on=any && apt-cache policy trivet"),
        new RegExp(`Candidate: ${nextVersion}`),
      );
      serve(version, first);
      assert.match(await refusal("latest"), /which is older than/);
    },
  );

  await t.test("the key outlives the package for as long as the source exists", async () => {
    serve(nextVersion, next);
    await root.must(`apt-get install -y --no-install-recommends trivet
      apt-get remove -y trivet && apt-get update --error-on=any
      apt-get install -y --no-install-recommends trivet
      rm /etc/apt/sources.list.d/trivet.sources && apt-get purge -y trivet`);
    assert.equal(await root.must("find /usr/share/keyrings -name 'trivet*'"), "");
  });
});
