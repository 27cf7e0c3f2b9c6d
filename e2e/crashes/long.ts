/**
 * 200 kills of a worker's agent and 200 of its containerd, while 20 pods with volumes of each kind come and go.
 *
 *     [TRIVET_KILLS=25] npm run crashes [-- --test-name-pattern=containerd]
 */
import { afterEach, beforeEach, describe, test } from "node:test";
import { skipUnlessRoot } from "../harness.ts";
import { TestLab } from "../lab.ts";
import { survive } from "./crashes.ts";

const kills = Number(process.env["TRIVET_KILLS"] ?? 200);

describe("a node that crashes", { skip: skipUnlessRoot }, () => {
  beforeEach(() => TestLab.up(1, 1));
  afterEach(() => TestLab.down());

  for (const victim of ["agent", "containerd"] as const)
    test(`${kills} kills of its ${victim} restart nothing and leave nothing`, async (t) => {
      const victims = Array.from({ length: kills }, () => victim);
      t.diagnostic(await survive({ node: "n2", victims, pods: 20 }));
    });
});
