/** Tests that packages are reproducible, with two builds that share only the source and the downloads. */
import assert from "node:assert/strict";
import { mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { must, root } from "../../harness/harness.ts";
import { repository } from "./forge.ts";
import { ownArchitecture } from "./test-package.ts";

const twoBuilds = `
node=$1 checkout=$2 scratch=$3
set -- --kind npm,deb,archive,image --repository ${repository} --quick --arch ${ownArchitecture} --cache "$checkout/node_modules/.cache/trivet-package"
export SOURCE_DATE_EPOCH=1800000000
"$node" "$checkout/scripts/package.ts" "$@" --out "$scratch/first"

umask 077
mkdir "$scratch/another place" && cd "$scratch/another place"
tar -cC "$checkout" --exclude=.git --exclude=.cache --exclude=./dist --exclude=./node_modules/node . |
  tar -x --touch --no-same-permissions
chown -R nobody .
TZ=Asia/Kathmandu LC_ALL=tr_TR.UTF-8 TRIVET_DATA_DIR=/elsewhere "$node" scripts/package.ts "$@" --out "$scratch/second"`;

test("another directory, time, umask, owner and locale give the same bytes", async () => {
  using scratch = mkdtempDisposableSync(join(tmpdir(), "trivet-builds-"));
  await must("sh", ["-ec", twoBuilds, "sh", process.execPath, root, scratch.path], { timeoutMs: 1_500_000 });
  const sums = (build: string): string => readFileSync(join(scratch.path, build, "SHA256SUMS"), "utf8");
  assert.match(sums("first"), /Packages\n.*install\.sh\n.*image\.tar\n.*\.tar\.gz\n.*\.tgz\n.*\.deb\n/s);
  assert.equal(sums("second"), sums("first"));
});
