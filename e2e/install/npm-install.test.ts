/**
 * Tests the tarball from `npm pack` outside any checkout. npm builds the same tarball when it installs a git URL.
 * Dependencies are linked from this checkout, so no registry is needed.
 */
import assert from "node:assert/strict";
import { globSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import manifest from "../../package.json" with { type: "json" };
import { must, root, run, skipUnlessSlow } from "../harness/harness.ts";

test("package.json has no build script, which would break a global install from a git URL", () => {
  const builds = /^(build|prepare|prepack|(pre|post)?install)$/;
  assert.deepEqual(
    Object.keys(manifest.scripts).filter((name) => builds.test(name)),
    [],
  );
});

test("the packed file runs a node with pods from below node_modules", { skip: skipUnlessSlow }, async (t) => {
  const top = mkdtempSync(join(tmpdir(), "trivet-npm-"));
  const modules = join(top, "my project/node_modules");
  const launcher = join(modules, "trivet/trivet");
  const options = { env: { TRIVET_DATA_DIR: join(top, "data"), HOME: top, SUDO_USER: "root" } };
  t.after(async () => {
    await run("sh", [launcher, "reset", "--yes"], options);
    rmSync(top, { recursive: true });
  });
  for (const name of Object.keys(manifest.dependencies)) {
    mkdirSync(dirname(join(modules, name)), { recursive: true });
    symlinkSync(join(root, "node_modules", name), join(modules, name));
  }
  const file = await must("npm", ["pack", "--silent", "--offline", "--pack-destination", top, root]);
  await must("tar", ["-xf", join(top, file.trim()), "-C", top]);
  renameSync(join(top, "package"), dirname(launcher));

  await must(launcher, ["up", "--etcd-api"], options);
  assert.match(await must(launcher, ["demo"], options), /The demo is available at/);
  assert.match(await must(launcher, ["sql", "select 6 * 7"], options), /42/);
  const stylesIn = (cwd: string) => globSync("src/dashboard/**/*.css", { cwd }).sort();
  assert.notDeepEqual(stylesIn(root), []);
  assert.deepEqual(stylesIn(dirname(launcher)), stylesIn(root));
});
