import assert from "node:assert/strict";
import { test } from "node:test";
import { createClient } from "#kube/client/client.ts";
import { version } from "#lib/base/version.ts";
import { testServer } from "./server.test-support.ts";

test("a worker that is too old is refused, unlike the previous release and an upstream kubelet", async (t) => {
  const api = testServer({ bootstrap: false });
  t.after(() => api.close());
  await api.ready();
  const user = { name: "admin", groups: ["system:masters"] };
  const request = (userAgent: string) =>
    createClient({ transport: api.handler, userAgent, user }).getPath("/api");
  for (const release of ["0.1.0", "0.4.0"])
    await assert.rejects(request(`kubelet/${release}`), {
      reason: "ServiceUnavailable",
      message: new RegExp(`^this worker runs Trivet ${release}, .*"trivet upgrade && trivet start"`),
    });
  for (const accepted of ["0.5.0", version, "v1.32.0 (linux/amd64) kubernetes/0000000"])
    await request(`kubelet/${accepted}`);
});
