import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { parse } from "yaml";
import { settingKeys } from "./settings.ts";
import type { Sources } from "./sources.ts";
import { mergeSettings } from "./sources.ts";
import { nodeNameOfHost } from "#cluster/state/settings/values.ts";

const documentation = (name: string) => new URL(`../../../docs/${name}`, import.meta.url);

function read(text: string, overrides: Partial<Sources> = {}) {
  return mergeSettings({
    flags: {},
    environment: {},
    directory: "/work",
    file: { path: "/etc/c.yaml", text },
    ...overrides,
  });
}

test("a file without settings is valid", () => {
  for (const text of [
    "",
    "# name: a\n",
    "---\n# a\n...\n",
    "{}",
    "labels:\n  # a: b\nname: ~\n",
    "---\n---\n",
  ])
    assert.deepEqual(read(text).all, {}, text);
});

test("flags override variables, which override the file; paths are relative to their source", () => {
  const { all, originOf } = read("name: a\nvoters: 3\ntoken-file: t\nlabels: {a: b}\njoin: [first]", {
    environment: { TRIVET_NAME: "b", TRIVET_VOTERS: "5", TRIVET_TOKEN_FILE: "" },
    flags: { name: ["c"], "worker-token-file": ["w"], labels: ["c=d,e", "{f: g}"], join: [""] },
  });
  assert.deepEqual(all, {
    name: "c",
    voters: 5,
    "token-file": "/etc/t",
    "worker-token-file": "/work/w",
    labels: { c: "d", e: "", f: "g" },
    join: [],
  });
  assert.deepEqual((["name", "voters", "token-file"] as const).map(originOf), [
    "--name",
    "TRIVET_VOTERS",
    "/etc/c.yaml:3: token-file",
  ]);
});

test("values keep their literal text, and each common notation is accepted", () => {
  const taints = [{ key: "a", value: "b", effect: "NoSchedule" }];
  const cases: [string, unknown][] = [
    [
      "labels: {v: 1.10, rack: 007, gpu: True, node-role.kubernetes.io/edge: }",
      { v: "1.10", rack: "007", gpu: "True", "node-role.kubernetes.io/edge": "" },
    ],
    ["labels:\r\n- a=b\r\n", { a: "b" }],
    ["taints: a=b:NoSchedule", taints],
    ["taints: [{key: a, value: b, effect: NoSchedule}]", taints],
    ["join: [10.0.0.1, 'https://CP.example:443/']", ["10.0.0.1:16443", "cp.example:443"]],
    ["addons: [metrics, rebalance=false]", { metrics: true, rebalance: false }],
    ["addons: {metrics: yes, rebalance: off}", { metrics: true, rebalance: false }],
    ["pod-failover: false", "off"],
    ["pod-failover: 1m30s", 90],
    [
      "custom-addons: {a: ./a, b: b.yaml, c: repo/chart, d: 'oci://r/d'}",
      {
        a: { source: "/etc/a" },
        b: { source: "/etc/b.yaml" },
        c: { source: "repo/chart" },
        d: { source: "oci://r/d" },
      },
    ],
    ["etcd-api: true", 12379],
    ["voters: '5'", 5],
    [
      "registries: {a.test: &x {plain-http: true}, b.test: {<<: *x}}",
      { "a.test": { "plain-http": true }, "b.test": { "plain-http": true } },
    ],
  ];
  for (const [text, value] of cases) assert.deepEqual(Object.values(read(text).all), [value], text);
});

test("an error is one line with the location and a hint", () => {
  const cases: [string, string][] = [
    ["\nlables: {}", '2: lables is not a setting; did you mean "labels"?'],
    ["clusterCIDR: x", '1: clusterCIDR is not a setting; did you mean "cluster-cidr"?'],
    ["node-taint: x", '1: node-taint is not a setting; did you mean "taints"?'],
    ["token: secret", '1: token is not a setting; did you mean "token-file"?'],
    ["constructor: x", "1: constructor is not a setting"],
    [
      "registries:\n  a.test:\n    mirror: x",
      '3: registries["a.test"].mirror is not a setting; did you mean "mirrors"?',
    ],
    ["registries:\n  ../x: {}", `2: registries["../x"] takes a registry's HOST`],
    ["registries:\n  a: {username: me}", "2: registries.a needs both username and password-file"],
    [
      "registries: {a: {mirrors: ['https://me:pw@m']}}",
      "1: registries.a.mirrors[0] must not contain a login",
    ],
    [
      "addons:\n- metrics\n- dashbord",
      '3: addons[1] names "dashbord", which is not a built-in add-on; did you mean "dashboard"?',
    ],
    ["voters: 4", '1: voters takes 3, 5 or 7, not "4"'],
    ["name: [a]", "1: name takes a name, not a list"],
    ["cluster-cidr: 10.300.0.0/16", "1: cluster-cidr takes an IPv4 CIDR"],
    ["taints:\n- a=b", "2: taints[0] needs a key and an effect"],
    ["taints:\n- a:Never", "2: taints[0].effect takes NoSchedule, PreferNoSchedule or NoExecute"],
    ["taints: [a=1:NoExecute, a=2:NoExecute]", "1: taints has a:NoExecute twice"],
    ["labels: [node-role.kubernetes.io/control-plane]", "1: labels[0] is not allowed: Trivet sets"],
    ["name: a\nname: b", "2: invalid YAML: Map keys must be unique"],
    ["labels:\n\ta: b", "2: invalid YAML: Tabs"],
    ["tls-sans:\n- *.example", "2: invalid YAML: put *.example in quotes"],
    ["name: a\n---\nvoters: 3", "2: a second YAML document"],
    ["backup-to: ~/backups", '1: backup-to begins with "~", which only a shell expands'],
    ["token-file: $HOME/token", '1: token-file begins with "$HOME"'],
    ["voters: 3\nname:\u00a0a", '2: invalid YAML: there is a no-break space (U+00A0) after "name:"'],
    ["name\u00a0: a", '1: invalid YAML: there is a no-break space (U+00A0) after "name"'],
    ["labels:\n\u00a0 a: b", "2: invalid YAML: there is a no-break space (U+00A0) in the indentation"],
    ["addons:\n-\u200b metrics", '2: invalid YAML: there is a special space character (U+200B) after "-"'],
    ["name=a", '1: the file takes entries of the form "key: value"'],
  ];
  for (const [text, start] of cases)
    assert.throws(() => read(text), { message: new RegExp(`^/etc/c.yaml:${RegExp.escape(start)}.*$`) });
  assert.throws(() => read("", { environment: { TRIVET_API_PORT: "x" } }), /TRIVET_API_PORT takes a port/);
});

test("a no-break space is allowed inside a value or comment", () => {
  assert.equal(read("# a:\u00a0b\ntoken-file: a\u00a0b").all["token-file"], "/etc/a\u00a0b");
  assert.equal(read("token-file: |-\n  a:\u00a0b").all["token-file"], "/etc/a:\u00a0b");
});

test("the error for an invalid host name quotes it and suggests a valid name", () => {
  assert.equal(nodeNameOfHost("Pi-4.lan"), "pi-4.lan");
  assert.throws(() => nodeNameOfHost("Under_Score"), /host name "Under_Score" is not .*"--name under-score"/);
});

test("the manual documents every setting, and its examples are valid", () => {
  const manual = ["reference/configuration.md", "install/configuration.md", "install/unattended.md"]
    .map((name) => readFileSync(documentation(name), "utf8"))
    .join("");
  assert.deepEqual(
    settingKeys.filter((key) => !manual.includes(`\`${key}\``)),
    [],
  );
  const cloudInit = parse(readFileSync(documentation("cloud-init.yaml"), "utf8"));
  const examples = [...manual.matchAll(/```yaml\n(.*?)```/gs)].map((match) => match[1]);
  for (const text of [...examples, cloudInit.write_files[0].content]) assert.notDeepEqual(read(text).all, {});
});
