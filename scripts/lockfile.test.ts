/**
 * The launcher installs with `npm ci`, which rejects a lock file if an optional package of any platform is missing.
 * `npm install` writes such a file if the registry mirrors only some platforms.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, test } from "node:test";

interface LockedPackage {
  resolved?: string;
  optionalDependencies?: Record<string, string>;
  peerDependencies?: Record<string, string>;
  peerDependenciesMeta?: Record<string, { optional?: boolean }>;
}

for (const file of ["package-lock.json", "site/package-lock.json"])
  describe(file, () => {
    const { packages } = JSON.parse(readFileSync(new URL(`../${file}`, import.meta.url), "utf8")) as {
      packages: Record<string, LockedPackage>;
    };

    test("lists the optional packages of every platform", () => {
      const missing: string[] = [];
      for (const [path, { optionalDependencies }] of Object.entries(packages))
        for (const name of Object.keys(optionalDependencies ?? {}))
          if (
            packages[`node_modules/${name}`] === undefined &&
            packages[`${path}/node_modules/${name}`] === undefined
          )
            missing.push(name);
      assert.deepEqual(
        missing,
        [],
        `npm ci fails without these packages; run: node scripts/complete-lock-file.ts ${file}`,
      );
    });

    test("lists every required peer, which .npmrc keeps npm from adding", () => {
      const missing = Object.values(packages).flatMap(
        ({ peerDependencies = {}, peerDependenciesMeta = {} }) =>
          Object.keys(peerDependencies).filter(
            (name) => !peerDependenciesMeta[name]?.optional && !(`node_modules/${name}` in packages),
          ),
      );
      assert.deepEqual(missing, []);
    });

    test("contains no registry URLs", () => {
      const resolved = Object.values(packages).filter((each) => each.resolved?.startsWith("http") === true);
      assert.deepEqual(resolved, []);
    });

    test("optional native packages have no engines field, so npm installs them under any Node version", () => {
      const restricted = Object.entries(packages).filter(
        ([, entry]) => "optional" in entry && "engines" in entry,
      );
      assert.deepEqual(
        restricted.map(([name]) => name),
        [],
      );
    });
  });
