/**
 * Compares Trivet's results for the CEL cases in `e2e/compat/upstream/expressions` with kube-apiserver's recorded ones.
 */
import assert from "node:assert/strict";
import test from "node:test";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import type { Case } from "../compat/upstream/expressions/evaluator.ts";
import { evaluators, readTranscript } from "../compat/upstream/expressions/transcripts.ts";

/**
 * Cases in which upstream contradicts its documentation (docs/reference/cel.md). Maps a substring of the case to Trivet's last
 * output line.
 */
const knownDifferences: Readonly<Record<string, string>> = {
  '"++//"': '"++//" accepted',
  "variables.a.text.orValue('')": "admitted",
  'expression: "namespaceObject == null"': "admitted",
  "replicas: 99999999999":
    "403 Invalid policy 'NAME' with binding 'NAME' denied request: unable to convert unstructured object to apps/v1, Kind=Deployment: json: cannot unmarshal number 99999999999 into Go struct field DeploymentSpec.spec.replicas of type int32",
  "value: [Object.spec.template.spec.tolerations{":
    '.spec.template.spec.tolerations.0.key = "k"\n.spec.template.spec.tolerations.0.operator = "Exists"',
};

/** Kubernetes 1.37 estimates costs with a limit on the length of names. Maps the start of a case to its new output. */
const nameCosts: Readonly<Record<string, string[]>> = {
  "self.embedded.metadata.name.contains('a')": ["type bool", "estimate 106", "= true", "spent 5"],
  'root: {$rule: "self.metadata.name.contains(self.metadata.name)", properties: {metadata:': ["CRD accepted"],
};

/**
 * Removes the differences between 1.34, which was recorded, and 1.36. When a rule fails, 1.36 quotes the value instead
 * of its type, and it has reworded one message.
 */
function normalizeVersion(transcript: string, { input: asked, output: said }: Case): Case {
  const quoted = /(?<=(?:Invalid|Duplicate) value)(?:: (?:\\?"[^"]*"|[\d.]+))?(?=: |$)/gm;
  const text = said.join("\n").replace("a qualified name must", "a valid label key must");
  if (transcript !== "schemas") return { input: asked, output: text.split("\n") };
  // Sort again, because the causes were sorted while they still contained the values.
  return { input: asked, output: text.replaceAll(quoted, "").split("\n").toSorted() };
}

/** Trivet's parser stops at its first error (docs/reference/cel.md), so the errors after that one are not compared. */
function upToFirstParserError({ input, output }: Case): Case {
  const first = output.findIndex((line) => /Syntax error: (?!token recognition)/.test(line));
  const next = output.findIndex((line, index) => index > first && line.startsWith("ERROR:"));
  return { input, output: first < 0 || next < 0 ? output : output.slice(0, next) };
}

for (const [name, judge] of Object.entries(evaluators))
  test(`CEL results match upstream's: ${name}`, async (context) => {
    const server = testServer();
    context.after(() => server.close());
    await server.ready();
    const recorded = readTranscript(name);
    const cases = recorded.map(({ input: asked }): Case => ({ input: asked, output: [] }));
    await judge(jsonClient(server), cases);
    for (const [index, { input: asked, output: said }] of recorded.entries()) {
      const override = Object.entries(knownDifferences).find(([part]) => asked.includes(part))?.[1];
      const newer = Object.entries(nameCosts).find(([start]) => asked.startsWith(start))?.[1];
      const expected: Case = {
        input: asked,
        output: override === undefined ? (newer ?? said) : said.with(-1, override),
      };
      assert.deepEqual(
        normalizeVersion(name, upToFirstParserError(cases[index]!)),
        normalizeVersion(name, upToFirstParserError(expected)),
      );
    }
  });
