/** Pins the estimated cost of each form of expression, because a higher estimate can reject a CRD. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Schema } from "#kube/kinds/schema.ts";
import { declaredType } from "./declared-type.ts";
import { checkRule } from "./rule-check.ts";
import { newExpressionsVersion } from "./versions.ts";

const text = (maxLength: number): Schema => ({ type: "string", maxLength });
const listOf = (items: Schema): Schema => ({ type: "array", items });

/** A mail relay, with one field for each source of a size. */
const relay: Schema = {
  type: "object",
  properties: {
    domain: text(63),
    banner: { type: "string" },
    mode: { type: "string", enum: ["plain", "opportunistic-tls"] },
    key: { type: "string", format: "byte", maxLength: 900 },
    port: { "x-kubernetes-int-or-string": true, maxLength: 15 },
    namespace: text(30),
    aliases: { ...listOf(text(40)), maxItems: 8 },
    retries: listOf({ type: "string", format: "duration" }),
    headers: { type: "object", additionalProperties: text(200), maxProperties: 16 },
    quotas: { type: "object", additionalProperties: { type: "integer" } },
    routes: listOf({
      type: "object",
      required: ["via"],
      properties: { via: text(25), tls: { type: "boolean" } },
    }),
  },
};

const costs: [rule: string, cost: number][] = [
  ["self.domain.endsWith('.example')", 3],
  ["self.domain.contains('mail')", 28],
  ["self.banner.contains('mail')", 314_575],
  ["self.mode.contains('tls')", 4],
  ["self.key != oldSelf.key", 94],
  ["self.port.matches('^smtps?$')", 16],
  ["self.__namespace__.contains('mail')", 14],
  ["has(self.domain) ? self.domain.contains('mail') : self.mode == 'plain'", 29],
  ["(self.domain + self.mode).contains('mail')", 58],
  ["self.aliases.exists(a, a.contains(self.domain))", 3387],
  ["self.aliases.all(a, self.aliases.exists_one(b, a == b))", 1339],
  ["self.aliases.map(a, a + '@').all(a, a.contains('@'))", 286],
  ["[self.domain, self.mode].all(s, s.contains('mail'))", 23],
  ["{'d': self.domain}['d'].contains('mail')", 59],
  ["self.retries.all(r, r < duration('1h'))", 4_718_589],
  ["self.headers['from'].contains('@')", 83],
  ["self.headers.all(name, value, value.contains('@'))", 1347],
  ["self.quotas.all(user, self.quotas[user] > 0)", 3_595_115],
  ["self.routes.filter(r, r.tls).size() < 3", 3_932_160],
  ["self.?domain.optMap(d, d.size()).orValue(0) < 60", 21],
];

test("estimates a rule's cost from the limits in its schema, or else from the size of a request", () => {
  const self = declaredType(relay)!;
  for (const [rule, expected] of costs) {
    const { problem, cost } = checkRule({ rule }, "rule", self, newExpressionsVersion);
    assert.equal(problem ?? cost, expected, rule);
  }
});

test("a resource's name costs as much as a string of 253 characters", () => {
  const self = declaredType(
    { type: "object", properties: { text: { type: "string", maxLength: 253 } } },
    true,
  )!;
  const [name, text] = ["self.metadata.name", "self.text"].map(
    (field) => checkRule({ rule: `${field}.contains('a')` }, "rule", self, newExpressionsVersion).cost,
  );
  // Selecting the nested field costs one more.
  assert.equal(name, text! + 1);
});
