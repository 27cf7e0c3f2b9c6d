/**
 * Sends generated paths through the proxy, and compares the route that each has taken with the path that real URL
 * parsers see in the backend's request. `../ingress.test.ts` runs these cases.
 */
import assert from "node:assert/strict";
import { Agent } from "node:http";
import { posix } from "node:path";
import { unescape } from "node:querystring";
import * as legacy from "node:url";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { must, python } from "../harness/harness.ts";
import { expectResponses, sendRequest } from "./clients.ts";
import { ingress } from "./ingresses.ts";
import { filter, gateway, route, rule } from "./scenarios.ts";
import type { Scenarios } from "./scenarios.ts";

const restricted = { "allowlist-source-range": "10.0.0.0/8" };
const separators = ["/", "/", "/", "/", "/", "/", "//", "%2F", "%2f", "\\", "%5C", "/./", ";", ";x/", "%3B"];
const segments =
  "public public %70ublic admin admin %61dmin Admin a . .. %2e%2E %09 %252e %3F %23 @ + ".split(" ");
const paths = fc
  .array(fc.tuple(fc.constantFrom(...separators), fc.constantFrom(...segments)), {
    minLength: 1,
    maxLength: 4,
  })
  .map((parts) => parts.flat().join("").replace(/^\/?/, "/"));

const pythonParsers = `
import json, sys
from urllib.parse import urljoin, urlparse, urlsplit
print(json.dumps([
  [urlparse(each).path, urlsplit(each).path, urlsplit(urljoin("http://app/", each)).path]
  for each in json.load(sys.stdin)
]))`;

const isBelow = (path: string, prefix: string): boolean => `${path}/`.startsWith(`${prefix}/`);
const isOutsideAdmin = (path: string): boolean => !isBelow(path.toLowerCase(), "/admin");

/** The paths that each host's backend may see. */
const allowed: Record<string, (path: string) => boolean> = {
  "closed.test": (path) => isBelow(path, "/public"),
  "open.test": isOutsideAdmin,
  "snippet.test": isOutsideAdmin,
  "regex.test": (path) => isBelow(path, "/static"),
  "prefix.test": (path) => isBelow(path, "/static"),
};

export const pathScenarios: Scenarios = {
  async "no URL parser behind the proxy sees a path that belongs to another route"(stage) {
    const toStatic = filter("URLRewrite", {
      path: { type: "ReplacePrefixMatch", replacePrefixMatch: "/static" },
    });
    await stage.apply(
      ingress("open", ["closed.test/public*=v1", "open.test/*=v1"]),
      ingress("closed", ["closed.test/*=v1", "open.test/admin*=v1"], restricted),
      ingress("snippet", ["snippet.test/*=v1"], {
        "server-snippet": "location ~ ^/admin(/|$) { deny all; }",
      }),
      ingress("regex", ["regex.test/public(.*)~=v1"], { "rewrite-target": "/static/$1" }),
      gateway("gw"),
      route("prefix", [rule("/", "v1", { filters: [toStatic] })], { hostnames: ["prefix.test"] }),
    );
    const hosts = Object.keys(allowed);
    await expectResponses(...hosts.map((host): [string, string] => [`${host}/public`, "v1"]));
    const agent = new Agent({ keepAlive: true });
    const sample = new Set([
      "//public/admin",
      "/public%2Fa",
      "/admin;x",
      "/admin\\a",
      ...(await fc.sample(paths, { numRuns: 600 })),
    ]);
    for (const host of hosts) {
      const served = new Map<string, string>();
      for (const path of sample) {
        const { status, url } = await sendRequest(host + path, { agent });
        assert.ok([200, 400, 403, 404].includes(status), `${host}${path}: ${status}`);
        if (url !== undefined) served.set(path, url);
      }
      assert.ok(served.size > 20, `${host} served only ${served.size} paths`);
      const seen = await parsedPaths([...served.values()]);
      const escapes = [...served].flatMap(([path, url], index) =>
        seen[index]!.filter((each) => !allowed[host]!(each)).map(
          (each) => `${host}${path} -> ${url} -> ${each}`,
        ),
      );
      assert.deepEqual([...new Set(escapes)], []);
    }
    agent.destroy();
  },
};

/** Returns what each parser reports for each target: as it is, decoded, and resolved as a file server would. */
async function parsedPaths(targets: string[]): Promise<string[][]> {
  const output = await must(python, ["-c", pythonParsers], { input: JSON.stringify(targets) });
  const fromPython = JSON.parse(output) as string[][];
  return targets.map((target, index) =>
    // Express still uses the legacy parser.
    // oxlint-disable-next-line typescript/no-deprecated
    [URL.parse(target, "http://app")?.pathname, legacy.parse(target).pathname, ...fromPython[index]!]
      .flatMap((path) => path ?? [])
      .flatMap((path) => [path, unescape(path), posix.normalize(unescape(path).replaceAll("\\", "/"))]),
  );
}
