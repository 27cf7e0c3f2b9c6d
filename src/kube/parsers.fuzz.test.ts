/** Fuzzes the small languages in API objects, query parameters and patches. */
import * as v from "valibot";
import { parseGoDurationMs } from "#lib/base/duration.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { StatusError } from "#lib/base/errors.ts";
import { cloneJson } from "#lib/base/json.ts";
import { fuzzParsers, numbered } from "#lib/testing/fuzz.test-support.ts";
import type { Target } from "#lib/testing/fuzz.test-support.ts";
import * as celTimes from "./cel/go/times.ts";
import { parseDouble, parseInteger } from "./cel/go/strconv.ts";
import { attempt } from "./cel/language/values.ts";
import { matchesFormat } from "./crd/formats.ts";
import { firstValueAt } from "./crd/json-path-values.ts";
import { parseJsonPath } from "./crd/json-path.ts";
import { canonicalBase64, findInvalidBase64Offset } from "./kinds/base64.ts";
import { parseCron } from "./kinds/batch/cron.ts";
import { parseFieldSelector } from "./kinds/field-selector.ts";
import { parseQuery, parseUrl, requestUrlProblem } from "./kinds/go/go-url.ts";
import { parseRanges } from "./kinds/ip-ranges.ts";
import { parseCidr, parseIp } from "./kinds/ip.ts";
import { formatRequirements, parseLabelSelector } from "./kinds/label-selector.ts";
import { addQuantities, formatQuantity, parseQuantity, quantityMilliValue } from "./kinds/quantity.ts";
import { findSchema } from "./kinds/schemas.ts";
import { normalizeTime } from "./kinds/time.ts";
import { parseFieldSet } from "./patch/apply/parse-field-set.ts";
import { applyJsonPatch } from "./patch/json-patch.ts";
import { applyMergePatch } from "./patch/merge-patch.ts";
import { applyStrategicMergePatch } from "./patch/strategic.ts";
import { isTextTooDeep } from "./yaml/depth.ts";

/** The API server's limit for a request body. */
const maxBytes = 3 << 20;

const pod = {
  metadata: { labels: { a: "b" }, finalizers: ["a", "b"] },
  spec: {
    containers: [{ name: "a", ports: [{ containerPort: 1 }] }, { name: "b" }],
    volumes: [{ name: "v" }],
  },
};
/** Operations that move the spec 400 levels down. */
const deepen = [
  `{"op":"add","path":"/a","value":${'{"a":'.repeat(400)}1${"}".repeat(400)}}`,
  `{"op":"move","from":"/spec","path":"${"/a".repeat(401)}"}`,
  '{"op":"move","from":"/a","path":"/spec"}',
].join();
const formats =
  "uri email hostname ipv4 ipv6 cidr mac uuid isbn creditcard rgbcolor byte date datetime duration k8s-short-name k8s-long-name";

fuzzParsers(200, {
  "a label selector": {
    seeds: ["a.example/b=c, d!=e,f==", "a in (b, c,),!d, e notin (f), g>1"],
    maxBytes,
    errors: [RangeError],
    parse: (text) => formatRequirements(parseLabelSelector(text)),
  },
  "a field selector": {
    seeds: ["metadata.name=a\\,b,spec.nodeName!=,c==d"],
    maxBytes,
    errors: [RangeError],
    parse: parseFieldSelector,
  },
  "a quantity": {
    seeds: ["1.5Gi", "-100m", "+.5e-3", "12E6", "1000"],
    tokens: ["e2147483647", "e-2147483648", "Ei"],
    maxBytes,
    errors: [RangeError],
    parse(text) {
      const quantity = parseQuantity(text);
      return [formatQuantity(addQuantities(quantity, parseQuantity("1n"))), quantityMilliValue(quantity)];
    },
  },
  "a duration": {
    seeds: ["1h30m", "-1.5s", ".5µs"],
    maxBytes,
    errors: [RangeError],
    parse: parseGoDurationMs,
  },
  "a time": {
    seeds: ["2024-02-29T03:04:05Z", "0001-01-01T00:00:00.123456+01:30"],
    maxBytes,
    parse: (text) => [normalizeTime(text, "date-time"), normalizeTime(text, "micro-time")],
  },
  "a string that CEL converts": {
    seeds: ["1h2.5s", "3 days 1w", "2024-02-29T03:04:05.5+0100", "-1.5e3", "0x1.8p1", "12"],
    maxBytes,
    parse: (text) =>
      [
        celTimes.parseDuration,
        celTimes.parseSchemaDuration,
        celTimes.parseTimestamp,
        celTimes.parseSchemaTimestamp,
        parseDouble,
        parseInteger,
      ].map((parse) => attempt(() => parse(text))),
  },
  "a cron schedule": {
    seeds: ["*/5 1-3,7 ? JAN-mar/2 sun", "@every 1h30m", "@daily"],
    regressions: ["constructor"],
    tokens: ["TZ=UTC ", "CRON_TZ="],
    maxBytes,
    errors: [RangeError],
    parse: parseCron,
  },
  "an address or range": {
    seeds: ["10.0.0.1", "fd00::ffff:1.2.3.4/64", "10.0.0.1-10.0.0.9, 10.1.0.0/24"],
    maxBytes,
    errors: [Error],
    parse: (text) => [parseIp(text), parseCidr(text), parseRanges(text)],
  },
  "a URL": {
    seeds: ["https://a:b@[fe80::1%25eth0]:80/c%20d?e=f&g=%41#h", "/a/b", "mailto:a"],
    maxBytes,
    parse: (text) => [parseUrl(text), requestUrlProblem(text), parseQuery(text)],
  },
  base64: {
    seeds: ["YWJj\r\nZA==", "YWI="],
    maxBytes,
    parse: (text) => findInvalidBase64Offset(text) ?? canonicalBase64(text),
  },
  "a string with a schema format": {
    seeds: [
      'A <"b c"@d.example>',
      "a-b.example",
      "00:11:22:33:44:55",
      "rgb(1, 2, 3)",
      "YWJjZA==",
      "2024-02-29T03:04:05.5Z",
      "1h 3 days",
    ],
    maxBytes,
    parse: (text) => formats.split(" ").map((format) => matchesFormat(format, text)),
  },
  "a JSONPath": {
    seeds: [
      '.spec.containers[?(@.name=="a")].ports[0:2:1]',
      "..name",
      ".metadata['labels','a\\.b'].*",
      ".spec.*[*][0,-1]",
    ],
    tokens: ["[0,0]", "['',''] ", "[*,*]", ".. "],
    brackets: [
      ["[?(", ")]"],
      ["['", "']"],
    ],
    maxBytes,
    parse: (text) => firstValueAt(parseJsonPath(text) ?? [], pod),
  },
  "a JSON patch": jsonTarget(
    [
      [
        { op: "add", path: "/spec/containers/-", value: { a: [1] } },
        { op: "copy", from: "/spec", path: "/spec/a" },
        { op: "test", path: "/metadata/labels/a", value: "b" },
      ],
      [
        { op: "add", path: "/a", value: {} },
        { op: "move", from: "/spec", path: "/a/a" },
        { op: "move", from: "/a", path: "/spec" },
        { op: "remove", path: "/metadata" },
      ],
    ],
    (patch) => cloneJson(applyJsonPatch(pod, patch)),
    [
      `[{"op":"add","path":"/a","value":[${"{},".repeat(50_000)}1]},${numbered(9000, () => '{"op":"move","from":"/a","path":"/a"}')}]`,
      `[${numbered(100, () => deepen)}]`,
      `[${numbered(100, () => deepen)},{"op":"copy","from":"/spec","path":"/a"}]`,
    ],
  ),
  "a merge patch": jsonTarget(
    [
      {
        metadata: {
          labels: { a: null, $patch: "replace" },
          "$deleteFromPrimitiveList/finalizers": ["a", "c"],
          finalizers: ["d", "e"],
        },
      },
      {
        spec: {
          "$setElementOrder/containers": [{ name: "b" }, { name: "c" }],
          containers: [
            { name: "c", ports: [{ containerPort: 2 }] },
            { name: "a", $patch: "delete" },
          ],
        },
      },
      {
        spec: {
          containers: [{ name: "c" }, { name: "d" }],
          volumes: [{ $retainKeys: ["name", "nfs"], name: "v", nfs: {} }],
        },
      },
    ],
    (patch) => [
      applyMergePatch(pod, patch),
      applyStrategicMergePatch(pod, patch, findSchema("io.k8s.api.core.v1.Pod")),
    ],
    [`{"spec":{"containers":[${numbered(20_000, (index) => `{"name":"a","env":[{"name":"${index}"}]}`)}]}}`],
  ),
  managedFields: jsonTarget(
    [{ "f:spec": { ".": {}, 'k:{"name":"a","port":[1]}': { "f:a": {} }, 'v:["a"]': {}, "i:1": {} } }],
    parseFieldSet,
  ),
});

/** These parsers get a value, after the API server has checked its syntax and depth. */
function jsonTarget(
  seeds: readonly unknown[],
  parse: (value: unknown) => unknown,
  regressions: string[] = [],
): Target {
  return {
    regressions,
    seeds: seeds.map((seed) => JSON.stringify(seed)),
    brackets: [
      ["[", "]"],
      ['{"a":', "}"],
    ],
    maxBytes,
    errors: [StatusError],
    parse(text, bytes) {
      const value = isTextTooDeep(bytes) ? undefined : tryParseJson(v.unknown(), text);
      if (value !== undefined) parse(value);
    },
  };
}
