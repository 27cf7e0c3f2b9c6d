/** Tests against the real kernel who answers a node's DNS queries. `network.test.ts` has pods, firewalls and policies. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { ipFamilies } from "#kube/kinds/ip-families.ts";
import { must, skipUnlessRoot } from "../harness/harness.ts";

const namespaces = { "on a host": ["--net"], "in a user namespace": ["--net", "--map-root-user"] };

describe("only the local server or another node answers", { skip: skipUnlessRoot, concurrency: 4 }, () => {
  for (const family of ipFamilies)
    for (const [place, flags] of Object.entries(namespaces))
      test(`with ${family}, ${place}`, async () => {
        const script = `${import.meta.dirname}/dns-redirect.ts`;
        const output = await must("unshare", [...flags, process.execPath, script, family]);
        const { condition, translated, waited, ...seen } = JSON.parse(output) as Record<string, unknown>;
        const always = (server: string) => [server, server, server];
        assert.match(
          String(condition),
          /^failed to listen on port 253 of \S+: another process uses the port$/,
        );
        // In a user namespace, the redirect may need DNAT, which supports neither.
        if (place === "on a host") assert.deepEqual([translated, waited], [always("local"), "next"]);
        assert.deepEqual(seen, {
          "port taken": always("peer"),
          started: always("local"),
          "condition removed": true,
          "node address": always("container"),
          "from a peer": "local",
          "from a stranger": "nobody",
          hanging: always("peer"),
          resumed: always("local"),
          "rules removed": always("local"),
          stopped: always("peer"),
          "stopped, alone": ["nobody", "nobody"],
          "starting, alone": "nobody",
          "rolled back": true,
        });
      });
});
