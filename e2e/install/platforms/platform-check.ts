/** Runs the `check` script of this directory, which installs a package and tests a node. Every platform shares it. */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { CleanRoot } from "../packages/clean-root.ts";
import { buildTestPackage } from "../packages/test-package.ts";

export const checkScript = join(import.meta.dirname, "check");

/** Checks the .deb as an ordinary user with sudo. Returns the script's output, and throws if it fails. */
export async function checkDebAsUser(root: CleanRoot): Promise<string> {
  const script = await root.copy(checkScript);
  const deb = await root.copy(await buildTestPackage("deb"));
  // With loop devices, the volume exercises e2fsprogs and util-linux.
  const output = await root.must(`
    mknod -m 600 /dev/loop-control c 10 237
    command -v sudo || apt-get install -qq sudo >/dev/null
    useradd --create-home user
    echo 'user ALL=(ALL) NOPASSWD:ALL' >>/etc/sudoers
    su - user -c '${script} ${deb}' 2>&1`);
  assert.match(output, /enforced by a loop image/);
  return output;
}
