import assert from "node:assert/strict";
import { test } from "node:test";
import { releasePod } from "./clean-up.ts";

test("a busy cgroup fails the release, so that it is repeated, but does not keep the volumes mounted", async () => {
  const mounted = new Set(["uid"]);
  const holder = { retain() {}, release() {} };
  const context = {
    probes: holder,
    references: holder,
    tokens: holder,
    images: holder,
    meter: { cgroup: (_: string, work: () => unknown) => work() },
    // The pod's last process hangs on a volume.
    cgroups: { destroy: (uid: string) => !mounted.has(uid) },
    volumes: { remove: (uid: string) => mounted.delete(uid) },
  };
  await assert.rejects(releasePod(context as never, "uid"), /failed to remove the pod's cgroup/);
  await releasePod(context as never, "uid");
});
