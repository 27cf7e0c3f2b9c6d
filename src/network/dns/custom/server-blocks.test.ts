/** Tests what cannot be compared with CoreDNS in `e2e/network/dns.test.ts`. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { serverFailure } from "../zone.ts";
import type { ZoneResult } from "../zone.ts";
import { createRouter } from "./route.ts";
import { readCustomConfig } from "./server-blocks.ts";

test("each part that has no effect is reported with its key and line", () => {
  const files = {
    Corefile: "",
    "a.override": "errors\nlog\nrewrite type A AAAA\nrewrite name regex ( b\nforward . dns.example",
    "b.override": 'template IN A {\n answer "{{ .Name }} IN A {{ .Remote }}"\n}\nhosts {\n $IP nas\n}',
    "c.server": ". {\n errors\n}\nlan:5353 {\n errors\n}\nrewrite name a b",
    "d.server": "lan {",
  };
  assert.deepEqual(readCustomConfig(files, "cluster.local").problems, [
    "Corefile is ignored: a key must end in .server or .override",
    'a.override, line 2 is ignored: "log" is not supported',
    'a.override, line 3 is ignored: "rewrite type" is not supported',
    "a.override, line 4 is ignored: missing closing ): `(`",
    'a.override, line 5 is ignored: "dns.example" is not a valid IP address or IP:port',
    'b.override, line 1 is ignored: "answer {{ .Name }} IN A {{ .Remote }}" is not supported',
    'b.override, line 4 is ignored: "$IP nas" is not supported',
    'c.server, line 1 is ignored: the zone "." already has a server block',
    'c.server, line 4 is ignored: "lan:5353" is not supported',
    "c.server, line 7 is ignored: expected a server block, ZONE { DIRECTIVES }",
    "d.server has unbalanced braces or quotes, so running nodes keep their previous rules",
  ]);
});

test("the names of a zone with an unsupported plugin do not reach public servers", () => {
  assert.deepEqual(route({ "a.server": "lan {\n file lan.db\n}" }, "nas.lan"), serverFailure);
});

// CoreDNS documents this, but version 1.8 sends no response.
test("a template without fallthrough fails the names that it does not match", () => {
  assert.deepEqual(route({ "a.override": "template IN A lan {\n match ^nas\n}" }, "tv.lan"), serverFailure);
});

test("rewriting ends at the first matching rule that does not continue", () => {
  const files = { "a.override": "rewrite continue name a b\nrewrite name b c\nrewrite name c d" };
  assert.partialDeepStrictEqual(route(files, "a"), { name: "c" });
});

test("forward selects the transport, whatever the file's line ends", () => {
  const lines = [
    "\uFEFFlan,",
    "home {",
    "\tforward . tls://192.0.2.1 {",
    "tls_servername dns.example",
    "}",
    "}",
  ];
  for (const end of ["\n", "\r\n", "\r"])
    assert.deepEqual(route({ "a.server": lines.join(end) }, "nas.lan"), {
      kind: "forward",
      servers: ["tls://192.0.2.1:853/dns.example"],
    });
});

test("cluster names are forwarded only by a block inside the cluster domain", () => {
  const files = { "a.server": "local far.svc.cluster.local {\n forward . 192.0.2.1\n}" };
  assert.equal(route(files, "web.near.svc.cluster.local").kind, "unknown-name");
  assert.equal(route(files, "web.far.svc.cluster.local").kind, "forward");
});

test("hosts in the default block may come from another key, and hide no other name", () => {
  const files = { "a.override": "hosts /etc/coredns/custom/extra", extra: "192.0.2.7 nas" };
  assert.deepEqual([route(files, "nas").kind, route(files, "other").kind], ["records", "forward"]);
});

test("a name cannot make a pattern with nested repetition backtrack", () => {
  const files = { "a.override": String.raw`rewrite name regex ([a-z]+\.?)+\.lan {1}.example` };
  assert.equal(route(files, `${"a".repeat(60)}.test`).kind, "forward");
  assert.partialDeepStrictEqual(route(files, `${"a".repeat(60)}-b.lan`), { name: "b.example" });
});

function route(files: Record<string, string>, name: string): ZoneResult {
  const view = {
    service: () => undefined,
    slices: () => [],
    namespaceExists: () => true,
    servicesByAddress: () => [],
    slicesByAddress: () => [],
  };
  const zone = { clusterDomain: "cluster.local", dnsServiceIP: "10.43.0.10", ttlSeconds: 5 };
  return createRouter(readCustomConfig(files, zone.clusterDomain))({ type: "A", name }, view, zone);
}
