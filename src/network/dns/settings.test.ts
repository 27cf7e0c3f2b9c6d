import assert from "node:assert/strict";
import { test } from "node:test";
import { noSettings, readSettings, serversFor } from "./settings.ts";

const good = {
  stubDomains: '{"corp.example": ["192.0.2.53:53"], "Lab.Corp.Example.": ["[2001:db8:0::53]:5353"]}',
  upstreamNameservers: '["2001:db8::1"]',
};

test("a name goes to the servers of its longest stub domain, or else upstream", () => {
  const { settings, problems } = readSettings(good, noSettings, "cluster.local");
  assert.deepEqual(problems, []);
  assert.deepEqual(
    ["corp.example", "a.LAB.corp.example", "notcorp.example"].flatMap((name) => serversFor(name, settings)),
    ["192.0.2.53", "[2001:db8::53]:5353", "2001:db8::1"],
  );
});

test("each invalid entry is reported, and the others still apply", () => {
  const { settings, problems } = readSettings(
    {
      stubDomains:
        '{"svc.cluster.local": ["192.0.2.1"], "a b": ["192.0.2.1"], "ok": ["dns.example", "192.0.2.2"]}',
      hosts: "# printers\n192.0.2.7 one Two. # both\nthree 192.0.2.8",
      autopath: "yes",
      Corefile: "",
    },
    noSettings,
    "cluster.local",
  );
  assert.deepEqual(problems, [
    "Corefile: unknown key; valid keys are stubDomains, upstreamNameservers, parallelUpstreams, hosts, aliases, autopath",
    'autopath: must be "true" or "false", not "yes"',
    `stubDomains: "svc.cluster.local" is inside the cluster domain`,
    'stubDomains: "a b" is not a valid domain',
    'stubDomains: "ok": "dns.example" is not a valid IP address or IP:port',
    "hosts: line 3 is not an IP address followed by names",
  ]);
  assert.deepEqual([...settings.stubDomains], [["ok", ["192.0.2.2"]]]);
  assert.deepEqual([...settings.hosts.namesOf], [["192.0.2.7", ["one", "two"]]]);
});

test("an unparsable key keeps its previous servers, and a removed key clears them", () => {
  const before = readSettings(good, noSettings, "cluster.local").settings;
  const after = (data: Record<string, string>) => readSettings(data, before, "cluster.local").settings;
  assert.deepEqual(after({ stubDomains: "{", upstreamNameservers: "2001:db8::1" }), before);
  assert.deepEqual(after({}), noSettings);
});

test("many names for one address are parsed quickly, and a repeated line counts once", () => {
  const names = Array.from({ length: 60_000 }, (_, number) => `a${number}.example`);
  const hosts = [...names, names[0]].map((name) => `0.0.0.0 ${name}`).join("\n");
  const before = process.threadCpuUsage();
  const { settings } = readSettings({ hosts }, noSettings, "cluster.local");
  assert.ok(process.threadCpuUsage(before).user < 3_000_000);
  assert.equal(settings.hosts.namesOf.get("0.0.0.0")?.length, names.length);
  assert.deepEqual(settings.hosts.addressesOf.get("a0.example"), ["0.0.0.0"]);
});
