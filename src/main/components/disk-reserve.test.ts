import assert from "node:assert/strict";
import { statSync, truncateSync } from "node:fs";
import { test } from "node:test";
import { nodePaths } from "#cluster/state/paths.ts";
import type { ReplicaStatus } from "#datastore/replica/types.ts";
import { writeFileAtomicSync } from "#lib/host/files.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { createReserveReleaser } from "./disk-reserve.ts";

test("a datastore that the cluster needs gets half of the reserve, and the rest stays for the next start", (t) => {
  const dataDir = temporaryDirectory(t);
  const path = nodePaths(dataDir).diskReserve;
  writeFileAtomicSync(path, "");
  truncateSync(path, 32 << 20);
  const release = createReserveReleaser(dataDir, silentLogger);
  const mebibytesAfter = (writeProblem: string | undefined, lacksSpace: boolean): number => {
    release({ writeProblem, quota: { lacksSpace } } as ReplicaStatus);
    return statSync(path).size >> 20;
  };
  assert.deepEqual([mebibytesAfter("full", false), mebibytesAfter(undefined, true)], [32, 32]);
  assert.deepEqual([mebibytesAfter("full", true), mebibytesAfter("full", true)], [16, 16]);
});
