/** Creates a git clone of the last Trivet release, to test an upgrade to the current source by `git pull`. */
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { must, root } from "../../harness/harness.ts";
import { extractLastRelease, lastPackages } from "./releases.ts";

const tracked = ["trivet", "package.json", "package-lock.json", "src"];
const entryPoint = "src/main/trivet.ts";
const author = ["-c", "user.name=test", "-c", "user.email=test@example.org"];

interface Clone {
  launcher: string;
  /** The environment for `launcher`, the clone's `trivet` script. */
  env: Record<string, string>;
  /** Pulls the current source. `prelude` is inserted at the start of its entry point. */
  pull(prelude: string): Promise<void>;
}

export async function cloneLastRelease(directory: string): Promise<Clone> {
  const [origin, clone, bin] = [join(directory, "origin"), join(directory, "clone"), join(directory, "bin")];
  async function publish(): Promise<void> {
    await must("git", ["-C", origin, "add", "--all"]);
    await must("git", ["-C", origin, ...author, "commit", "--quiet", "--message=release"]);
  }
  await extractLastRelease(origin, ...tracked);
  await must("git", ["init", origin]);
  await publish();
  await must("git", ["clone", "--shared", origin, clone]);
  mkdirSync(bin);
  writeFileSync(join(bin, "npm"), offlineNpm, { mode: 0o755 });
  return {
    launcher: join(clone, "trivet"),
    env: { PATH: `${bin}:${process.env["PATH"]}` },
    async pull(prelude) {
      rmSync(join(origin, "src"), { recursive: true });
      for (const path of tracked) cpSync(join(root, path), join(origin, path), { recursive: true });
      writeFileSync(join(origin, entryPoint), prelude + readFileSync(join(root, entryPoint), "utf8"));
      await publish();
      await must("git", ["-C", clone, "pull", "--quiet", "--ff-only"]);
    },
  };
}

/** Tests have no network. Like `npm ci`, this script empties node_modules and installs the locked packages. */
const offlineNpm = `#!/bin/sh -e
from='${lastPackages}'
cmp -s package-lock.json "$from/package-lock.json" || from='${root}'
mkdir -p node_modules
rm -rf node_modules/* node_modules/.[!.]*
ln -s "$from"/node_modules/* "$from/node_modules/.bin" node_modules
`;
