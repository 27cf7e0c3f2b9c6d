import assert from "node:assert/strict";
import { test } from "node:test";
import { readRecording } from "#lib/testing/golden.test-support.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { compile } from "./compile.ts";
import { declaredType } from "./declared-type.ts";
import { evaluate } from "./evaluate.test-support.ts";
import { Failure } from "./language/values.ts";
import { environmentAt, newExpressionsVersion } from "./versions.ts";
import { checkRule } from "./rule-check.ts";
import { RuleSet } from "./rule-set.ts";

const compiles = (text: string, minorVersion: number) =>
  !(compile(text, environmentAt(minorVersion, {})) instanceof Failure);

test("each library is available from the version that introduced it, and to stored expressions", () => {
  const ordered = ["1.0.0-2", "1.0.0-10", "1.0.0-a", "1.0.0-a.1", "1.0.0-a.b", "1.0.0", "1.2.0", "1.10.0"];
  const expressionsByVersion = {
    31: ["format.uuid().validate('a').hasValue()"],
    32: [
      "[5, 6].all(i, v, v == i + 5) && {'a': 1}.exists(k, v, k == 'a' && v == 1)",
      "[5, 6].transformList(i, v, i > 0, v * 2) == [12] && [5].transformMap(i, v, v) == {0: 5}",
      "{'a': 1}.transformMapEntry(k, v, {v: k}) == {1: 'a'} && !['a', 'a'].existsOne(i, v, v == 'a')",
    ],
    33: [
      "semver('1.2.3+a') == semver('1.2.3') && semver('v01.2', true).minor() == 2",
      "!['1.2', 'v1.2.3', '01.2.3', '1.2.3-01', '1.2.3-', '1.2.3+_', '1.2.3.4'].exists(v, isSemver(v))",
      ...ordered
        .slice(1)
        .map((later, index) => `semver('${ordered[index]}').compareTo(semver('${later}')) == -1`),
    ],
    34: [
      "[3, 1, 3].distinct().sort() == [1, 3] && ['bb', 'a'].sortBy(x, size(x)) == ['a', 'bb']",
      "lists.range(4).slice(1, 3).reverse() == [2, 1] && [[1], [2]].flatten() == [[[1, 2]]].flatten(2)",
    ],
    37: ["[1, 2].includes(2) && ![1].includes(2) && 'a'.includes('a') && !'ab'.includes('a')"],
  };
  for (const [minorVersion, texts] of Object.entries(expressionsByVersion))
    for (const text of texts)
      assert.deepEqual(
        [compiles(text, Number(minorVersion) - 1), compiles(text, Number(minorVersion)), evaluate(text)],
        [false, true, true],
        text,
      );
});

test("evaluates expressions that Trivet 0.1 stored but Kubernetes rejects", () => {
  for (const text of [
    "cel.bind(x, 2, x * x) == 4",
    "quantity('-1').sign() == -1",
    `b'a'.hex() + b'a'.base64() + b'a'.string() == '61YQ==a' && b'a'.at(0) == 97 && b'{"a": 1}'.json().a == 1`,
    "1 in ['a', dyn(1)]",
    String.raw`[1].all(__result__, '\ud800' == '\ufffd')`,
    "{'a': 1} != null",
    "true || int('a') == 1",
    "true ? false ? false : true : false",
    "size('a',) == 0X1 && 1 < 9223372036854775808",
    "'a'.matches('^a{1,2000}$')",
  ]) {
    const compiled = compile(text, environmentAt(newExpressionsVersion, {}));
    assert.ok(compiled instanceof Failure || compiled.program instanceof Failure, text);
    assert.equal(evaluate(text), true, text);
  }
});

interface Step {
  request?: {
    method: string;
    body?: { kind: string; spec: { versions?: { schema: { openAPIV3Schema: Schema } }[] } };
  };
  response?: { status: number };
}

for (const name of ["two-variables", "semver", "lists", "addresses"])
  test(`${name}: accepts the same rules and objects as Kubernetes 1.36`, () => {
    const { steps } = JSON.parse(readRecording(`api/crd/cel/${name}.json`)) as {
      steps: Step[];
    };
    const schema = steps[0]!.request!.body!.spec.versions![0]!.schema.openAPIV3Schema;
    for (const field of Object.values(schema.properties!["spec"]!.properties!))
      for (const rule of field["x-kubernetes-validations"] ?? []) {
        const { problem, cost } = checkRule(rule, "rule", declaredType(field)!, 35);
        assert.deepEqual([problem, cost < 1e7], [undefined, true], rule.rule);
      }
    const rules = new RuleSet(schema);
    const writes = steps.filter(
      ({ request }) => request?.method === "POST" && request.body?.kind === "Widget",
    );
    assert.ok(writes.length > 0);
    for (const { request, response } of writes)
      assert.equal(
        rules.validate(request?.body, undefined).length === 0 ? 201 : 422,
        response?.status,
        JSON.stringify(request?.body),
      );
  });
