import assert from "node:assert/strict";
import { test } from "node:test";

import { testServer } from "#apiserver/server/server.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { createInformer } from "#kube/client/informer.ts";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import { networkProblems } from "#ops/diagnostics/network.ts";
import { networkConditions } from "#kube/contracts/conditions.ts";
import { controlPlaneNodeUser } from "#kube/contracts/node-identity.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { Node } from "./objects.ts";
import { ProblemReporter } from "./problem-reporter.ts";

test("unapplied rules are reported as a Node condition and a cluster problem until they are applied", async () => {
  await using cleanUp = new AsyncDisposableStack();
  const api = cleanUp.adopt(testServer(), (each) => each.close());
  const user = controlPlaneNodeUser("n1");
  const client = createClient({
    transport: (request) => api.handler({ ...request, user }),
    userAgent: "test",
  });
  await client.create(resources.nodes, {
    metadata: { name: "n1" },
    status: { conditions: [{ type: "Ready", status: "True" }] },
  });
  const nodes = createInformer<Node>({ client, clock, logger: silentLogger, resource: resources.nodes });
  cleanUp.defer(() => nodes.stop());
  const subjects = { apiVersion: "v1", kind: "Service", informer: new Map() };
  const reporter = new ProblemReporter(networkConditions.services, subjects, {
    client,
    clock,
    logger: silentLogger,
    node: { name: "n1" },
    nodes,
  });
  cleanUp.defer(() => reporter.close());
  const waitForProblems = (text: string) =>
    until(
      () =>
        networkProblems(nodes.list())
          .map(({ severity, cause }) => `${severity} ${cause}`)
          .join() === text,
      `"${text}"`,
    );

  reporter.applied(new Map([["shop/web", "too large"]]));
  await waitForProblems("warning shop/web: too large");
  assert.throws(() => reporter.failed(new Error("nft -f -: /dev/stdin:7:1-9: Error: No space\nadd rule")));
  await waitForProblems("failure failed to apply nftables rules: No space");
  reporter.applied(new Map());
  await waitForProblems("");
  assert.deepEqual(
    nodes.get("n1")!.status!.conditions!.map(({ type }) => type),
    ["Ready"],
  );
});
