/** Trivet says of the CEL in `upstream/expressions/*.txt` what upstream's API server was recorded to say. */
import assert from "node:assert/strict";
import test from "node:test";
import { jsonClient, testServer } from "#api/server.test-suite.ts";
import type { Case } from "./upstream/expressions/asking.ts";
import { judges, readTranscript } from "./upstream/expressions/transcripts.ts";

/** Where upstream 1.32 does not do what it documents (docs/cel.md): a part of the case, and Trivet's last line. */
const onPurpose: Readonly<Record<string, string>> = {
  "cidr('10.0.0.0/8').containsCIDR('10.1.0.0/16')": "= true",
  '"++//"': '"++//" accepted',
  "variables.a.text.orValue('')": "admitted",
  "namespaceObject == null": "admitted",
};

for (const [name, judge] of Object.entries(judges))
  test(`CEL is judged as upstream judges it: ${name}`, async (context) => {
    const server = testServer();
    context.after(() => server.close());
    await server.ready();
    const recorded = readTranscript(name);
    const cases = recorded.map(({ asked }): Case => ({ asked, said: [] }));
    await judge(jsonClient(server), cases);
    for (const [index, { asked, said }] of recorded.entries()) {
      const own = Object.entries(onPurpose).find(([part]) => asked.includes(part))?.[1];
      assert.deepEqual(cases[index], { asked, said: own === undefined ? said : said.with(-1, own) });
    }
  });
