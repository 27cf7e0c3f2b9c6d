/** Calls the proxy's Lua modules inside Debian's nginx, with its real request parser and PCRE. Needs neither root nor ports. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { block, directives, lua } from "#ingress/config/directives.ts";
import { layout } from "#ingress/node/installation.ts";
import type { Candidate, Filter } from "#ingress/plan/model.ts";
import { retry } from "#lib/async/wait.ts";
import { hasCode } from "#lib/base/errors.ts";
import { startProcess } from "#lib/host/subprocess.ts";
import { openRequest, send } from "#lib/http/request.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { preinstallNginx, hasIngressPrograms } from "../../scripts/test-programs/ingress.ts";

const skip = !hasIngressPrograms() && needs.debianPackages;
const modules = ["endpoints", "entries", "expressions", "filters", "hosts", "paths", "sessions", "templates"];
const dir = mkdtempSync(join(tmpdir(), "trivet-lua-"));
const socketPath = join(dir, "nginx.sock");
let stopNginx: (() => Promise<unknown>) | undefined;

before(async () => {
  if (skip) return;
  preinstallNginx(dir);
  const unpacked = (path: string) => join(dir, "package", path);
  const scripts = join(import.meta.dirname, "../../src/ingress/node/scripts");
  const runCase = `ngx.print(require("cjson").encode({ pcall(dofile, "${dir}/case.lua") }))`;
  const configuration = directives([
    ["ndk_http", "ngx_http_lua"].map((name) => `load_module ${unpacked(layout.modules)}/${name}_module.so`),
    ["daemon off", "master_process off", "pid nginx.pid", "error_log stderr error", block("events")],
    block(
      "http",
      ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((each) => `${each}_temp_path ${each}`),
      ["access_log off", "underscores_in_headers on", "lua_regex_match_limit 100000"],
      ["lua_shared_dict trivet 64k", "lua_shared_dict rates 64k"],
      `lua_package_path "${scripts}/?.lua;${unpacked(layout.scripts)}/?.lua"`,
      `lua_package_cpath "${unpacked(layout.libraries)}/?.so"`,
      lua("init", `${modules.map((name) => `${name} = require("${name}")`).join(" ")} entries.open("table")`),
      block("server", `listen unix:${socketPath}`, block("location /", lua("content", runCase))),
    ),
  ]);
  writeFileSync(join(dir, "nginx.conf"), configuration);
  const nginx = await startProcess(
    unpacked(layout.nginx),
    ["-p", `${dir}/`, "-c", "nginx.conf", "-e", "stderr"],
    {
      env: { LD_LIBRARY_PATH: layout.sharedObjects.map(unpacked).join(":") },
      stdio: ["ignore", "ignore", "inherit"],
    },
  );
  const exited = once(nginx, "exit");
  stopNginx = () => (nginx.kill("SIGKILL"), exited);
  const retryOn = (error: unknown) => nginx.exitCode === null && hasCode(error, "ENOENT", "ECONNREFUSED");
  await retry(() => evaluate(""), { timeoutMs: 30_000, retryOn });
});

after(async () => {
  await stopNginx?.();
  rmSync(dir, { recursive: true });
});

/** Runs Lua code while nginx handles a request. Returns the first result, with nil as undefined, or throws the Lua error. */
async function evaluate(code: string, path = "/", headers: Record<string, string> = {}): Promise<unknown> {
  writeFileSync(join(dir, "case.lua"), code);
  const request = openRequest({ protocol: "http:", socketPath, path, headers, agent: false });
  const { body } = await send(request, { timeoutMs: 30_000, maxBytes: 65_536 });
  const [succeeded, result] = JSON.parse(body.toString()) as [boolean, unknown];
  if (!succeeded) throw new Error(String(result));
  return result ?? undefined;
}

function toLua(value: unknown): string {
  return `require("cjson").decode([==[${JSON.stringify(value)}]==])`;
}

/** `refresh` checks for an announcement only once per millisecond. */
const reload =
  'entries.announce() while entries.refresh() ~= ngx.shared.trivet:get("generation") do ngx.update_time() end';

async function publish(table: Record<string, unknown>): Promise<void> {
  const lines = Object.entries(table).map(([key, value]) => `${key}\t${JSON.stringify(value)}\n`);
  writeFileSync(join(dir, "table"), `${randomUUID()}\n${lines.join("")}\n`);
  await evaluate(reload);
}

function candidate(backend: string, prefix: string, more: Partial<Candidate> = {}): Candidate {
  return { path: { type: "prefix", value: prefix }, rule: { targets: [{ weight: 1, backend }] }, ...more };
}

function backendFor(host: string, path: string, headers = {}): Promise<unknown> {
  const code = 'local found = hosts.candidate(hosts.of("site 80 ", ngx.var.http_host))';
  return evaluate(`${code} return found and found.rule.targets[1].backend`, path, { host, ...headers });
}

describe("routing", { skip }, () => {
  test("appended changes take effect only when their batch is complete", async () => {
    await publish({ a: 1, b: 2 });
    const read = () => evaluate(`${reload} return { a = entries.get("a"), b = entries.get("b") }`);
    appendFileSync(join(dir, "table"), "a\t3\nb\t\n");
    assert.deepEqual(await read(), { a: 1, b: 2 });
    appendFileSync(join(dir, "table"), "\n");
    assert.deepEqual(await read(), { a: 3 });
  });

  test("a prefix matches whole segments, and other requests fall through to wildcard hosts", async () => {
    await publish({
      "site 80 a.test": [candidate("api", "/api")],
      "site 80 *.test": [candidate("wildcard", "", { isOneLabel: true, except: ["taken.test"] })],
    });
    assert.equal(await backendFor("A.test.:80", "/api/v1"), "api");
    assert.equal(await backendFor("a.test", "/apis"), "wildcard");
    assert.equal(await backendFor("b.a.test", "/"), undefined);
    assert.equal(await backendFor("taken.test", "/"), undefined);
  });

  test("a match that depends on a header is not cached, and a new table clears the cache", async () => {
    const canary = candidate("canary", "", { headers: [{ name: "canary", value: "yes" }] });
    await publish({ "site 80 *": [canary, candidate("stable", "")] });
    assert.equal(await backendFor("a.test", "/"), "stable");
    assert.equal(await backendFor("a.test", "/", { canary: "yes" }), "canary");
    for (const backend of ["old", "new"]) {
      await publish({ "site 80 *": [candidate(backend, "")] });
      assert.equal(await backendFor("a.test", "/"), backend);
    }
  });

  test("a path is made canonical, or rejected if only some backends resolve its dot segments", async () => {
    const cases = {
      "/a%20b?c=/../": "/a%20b",
      "/a/%2e%2e/b/.": "/b/",
      "//%61%2f\\//": "/a%2F%5C/",
      "/a/..;/b": undefined,
      "/a/..%5cb": undefined,
    };
    for (const [path, expected] of Object.entries(cases))
      assert.equal(await evaluate("return paths.canonical(paths.raw())", path), expected, path);
  });

  test("expressions are anchored, and an invalid one fails the requests that it protects", async () => {
    const matches = (args: string) => evaluate(`expressions.begin() return expressions.matches(${args})`);
    assert.equal(await matches('"/x/a", "/a"'), false);
    assert.equal(await matches(String.raw`"/a\nb", "/a.b"`), true);
    assert.equal(await matches('"/public", "/admin(", "/admin"'), false);
    await assert.rejects(matches('"/Admin", "/admin(", "/admin"'), /failed to compile/);
  });

  test("a session keeps its endpoint until it expires", async () => {
    await publish({ web: [80, 81].map((port) => ({ ip: "192.0.2.1", port })) });
    const rule = {
      targets: [{ backend: "web" }],
      session: { carrier: "cookie", name: "s", attributes: "", lifeSeconds: 3600 },
    };
    const begin = `sessions.begin(${toLua(rule.session)}, endpoints.of("web")[2])`;
    const cookie = String(await evaluate(`${begin} return ngx.header["Set-Cookie"]`));
    const resume = `local _, endpoint = sessions.resume(${toLua(rule)}) return endpoint and endpoint.port`;
    assert.equal(await evaluate(resume, "/", { cookie }), 81);
    assert.equal(await evaluate(resume, "/", { cookie: cookie.replace(/\d+$/, "1") }), undefined);
  });
});

describe("filters", { skip }, () => {
  const exchange =
    '{ path = paths.raw(), hostname = "a.test", client = { scheme = "http", port = "8080" }, candidate = { path = { type = "regex", value = "/files(.*)" } } }';
  const apply = (filter: Filter) => `filters.${filter.type}(${toLua(filter)}, ${exchange})`;

  test("a rewrite cannot leave its target directory", async () => {
    const filter = toLua({ type: "rewrite", path: { template: "/public/$1" } });
    const code = `local exchange = ${exchange} return filters.rewrite(${filter}, exchange) or exchange.rewrittenPath`;
    assert.equal(await evaluate(code, "/files-1"), "/public/-1");
    assert.equal(await evaluate(code, "/files../other"), 400);
  });

  test("a redirect keeps the query, and keeps the port unless it changes the scheme", async () => {
    const location = (change: object) =>
      evaluate(`${apply({ type: "redirect", status: 302, ...change })} return ngx.header.location`, "/a?b=c");
    assert.equal(await location({ scheme: "https" }), "https://a.test/a?b=c");
    assert.equal(await location({ path: { full: "/x y" } }), "http://a.test:8080/x%20y?b=c");
  });

  test("templates escape captures and expand only known variables", async () => {
    const code = `return templates.url("/to$1?from=$1&$http_cookie", ${exchange})`;
    assert.equal(await evaluate(code, "/files/a%3F&b"), "/to/a%3F&b?from=/a%3F%26b&$http_cookie");
  });

  test("a trusted header is removed in every spelling", async () => {
    const filter = apply({ type: "requestHeaders", remove: ["X-User"], removesAllSpellings: true });
    const headers = await evaluate(`${filter} return ngx.req.get_headers()`, "/", {
      X_USER: "a",
      "x-other": "b",
    });
    assert.deepEqual(headers, { connection: "close", host: "localhost", "x-other": "b" });
  });

  test("requests above the rate limit get 503", async () => {
    const code = `return ${apply({ type: "rate", counter: "c", limit: 2, seconds: 3600 })}`;
    for (const status of [undefined, undefined, 503]) assert.equal(await evaluate(code), status);
  });
});
