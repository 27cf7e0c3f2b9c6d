/** Tests the npm package with the real npm. */
import assert from "node:assert/strict";
import { globSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { must, run, skipUnlessSlow } from "../../harness/harness.ts";
import { buildTestPackage } from "./test-package.ts";
import { serveNodePackage } from "./npm-registry.ts";

test("npm install --global FILE", { skip: skipUnlessSlow }, async (t) => {
  const top = mkdtempSync(join(tmpdir(), "trivet-npm-"));
  const prefix = join(top, "my prefix");
  const [trivet, tree] = [join(prefix, "bin/trivet"), join(prefix, "lib/node_modules/trivet")];
  const registry = await serveNodePackage(t, "127.0.0.1");
  const npm = {
    npm_config_registry: registry,
    npm_config_cache: join(top, "cache"),
    npm_config_noproxy: "127.0.0.1",
  };
  const options = { env: { ...npm, TRIVET_DATA_DIR: join(top, "data"), HOME: top, SUDO_USER: "root" } };
  t.after(async () => {
    await run("sh", [trivet, "reset", "--yes"], options);
    rmSync(top, { recursive: true });
  });
  // When offline, npm silently omits the Node dependency.
  await must(
    "npm",
    ["install", "--global", "--offline", "--prefix", prefix, await buildTestPackage("npm")],
    options,
  );

  await t.test("the first command downloads Node, or reports that it cannot", async () => {
    const { code, stderr } = await run(trivet, ["version"], {
      env: { ...options.env, npm_config_offline: "true" },
    });
    assert.equal(code, 1);
    assert.match(stderr, /^trivet: npm failed to install Node/m);
    await must(trivet, ["version"], options);
  });

  await t.test("runs a node, with its threads and processes", async () => {
    await must(trivet, ["up", "--etcd-api"], options);
    assert.match(await must(trivet, ["demo"], options), /The demo is available at/);
    assert.match(await must(trivet, ["sql", "select 6 * 7"], options), /42/);
  });

  await t.test("contains only JavaScript, no tests, and every module that it imports", () => {
    assert.deepEqual(globSync(["src/**/*.ts", "src/**/*.test*"], { cwd: tree }), []);
    const modules = new Set(globSync(join(tree, "src/**/*.js")));
    const named = [...modules].flatMap((file) =>
      [...readFileSync(file, "utf8").matchAll(/"(#|(?=\.\.?\/))([^"]+\.[jt]s)"/g)].map(
        ([, isSubpathImport, path = ""]) =>
          isSubpathImport ? join(tree, "src", path) : join(file, "..", path),
      ),
    );
    // Only a checkout compiles the dashboard.
    const sourceOnly = new Set([join(tree, "src/dashboard/server/compile.js")]);
    assert.deepEqual(new Set(named).difference(modules), sourceOnly);
  });
});
