import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  lchownSync,
  mkdirSync,
  mkdtempSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { ensurePrivateDirectory } from "./private-directory.ts";
import { requireRootOnly, requireRootOnlyAsync, requireRootOnlyIfCreated } from "./root-only.ts";

const skip = process.getuid?.() !== 0 && needs.root;
const other = 54_321;

test(
  "a path that passes cannot be changed by another user, whatever its owners and modes",
  { skip },
  async (t) => {
    const top = temporaryDirectory(t);
    chmodSync(top, 0o755);
    const id = fc.constantFrom(0, 0, 0, 0, other);
    const entry = fc.record({
      uid: id,
      gid: id,
      mode: fc.constantFrom(0o755, 0o755, 0o755, 0o775, 0o777, 0o1777),
    });
    const names = ["links", "links/link", "files", "files/file"];
    const tamper = `mv links/link links/moved || mv files/file files/moved || chmod u+w links || chmod u+w files ||
    chmod u+w files/file || echo >>files/file`;
    const outcomes = new Set<boolean>();
    const property = fc.asyncProperty(fc.tuple(entry, entry, entry, entry), async (entries) => {
      const cwd = mkdtempSync(join(top, "case-"));
      chmodSync(cwd, 0o755);
      for (const name of ["links", "files"]) mkdirSync(join(cwd, name));
      writeFileSync(join(cwd, "files/file"), "");
      symlinkSync("../files/file", join(cwd, "links/link"));
      for (const [index, { uid, gid, mode }] of entries.entries()) {
        lchownSync(join(cwd, names[index]!), uid, gid);
        if (names[index] !== "links/link") chmodSync(join(cwd, names[index]!), mode);
      }
      const path = join(cwd, "links/link");
      const passes = succeeds(() => requireRootOnly(path));
      assert.equal(
        await requireRootOnlyAsync(path).then(
          () => true,
          () => false,
        ),
        passes,
      );
      outcomes.add(passes);
      const options = { cwd, uid: other, gid: other, stdio: "ignore" } as const;
      if (passes) assert.ok(!succeeds(() => execFileSync("sh", ["-c", tamper], options)));
    });
    await fc.assert(property, { numRuns: 150 });
    assert.equal(outcomes.size, 2);
  },
);

test("the user of sudo is trusted only on request", { skip }, (t) => {
  const path = join(temporaryDirectory(t), "config.yaml");
  writeFileSync(path, "", { mode: 0o644 });
  chownSync(path, other, other);
  t.mock.property(process, "env", { SUDO_UID: String(other) });
  requireRootOnly(path, { invoker: true });
  assert.throws(() => requireRootOnly(path), /config.yaml belongs to the user 54321/);
});

test("a missing path is refused where anybody can create it", (t) => {
  const directory = temporaryDirectory(t);
  requireRootOnlyIfCreated(join(directory, "a/b"));
  chmodSync(directory, 0o1777);
  assert.throws(() => requireRootOnlyIfCreated(join(directory, "a/b")), /is world-writable/);
});

test("a tree of state is refused if another user has prepared it, or can replace it", { skip }, (t) => {
  const parent = temporaryDirectory(t);
  const path = join(parent, "state");
  mkdirSync(join(path, "releases"), { recursive: true });
  chmodSync(path, 0o777);
  chownSync(join(path, "releases"), other, other);
  assert.throws(() => ensurePrivateDirectory(path, () => true), /releases was created by the user/);
  chownSync(parent, other, other);
  assert.throws(() => ensurePrivateDirectory(join(parent, "new"), () => true), /belongs to the user/);
});

function succeeds(work: () => unknown): boolean {
  try {
    work();
    return true;
  } catch {
    return false;
  }
}
