import assert from "node:assert/strict";
import { test } from "node:test";
import type { HttpRequest, HttpResponse } from "#lib/base/http.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { createBrowserGuard } from "./browser-guard.ts";
import { PortLinks } from "./port-links.ts";

const member = "https://192.0.2.2:16443";
const page = "/api/v1/namespaces/shop/pods/web:80/proxy/";
const browser = { "user-agent": "Mozilla/5.0", host: "192.0.2.1:16443" };
let nowMs = 0;
const links = new PortLinks({ ...systemClock, monotonicMs: () => nowMs });
const filter = createBrowserGuard((origin) => origin === member, links);

function request(path: string, headers: Record<string, string>, method = "GET", body = ""): HttpRequest {
  return { method, path, query: "", headers, body: Buffer.from(body), signal: new AbortController().signal };
}

function responseHeaders(incoming: HttpRequest, headers: HttpResponse["headers"]): HttpResponse["headers"] {
  const response = { status: 200, headers, body: new Uint8Array() };
  filter.after(incoming, response);
  return response.headers;
}

test("a browser's client certificate is accepted only from the cluster's own dashboards", () => {
  const passes = (path: string, headers: object) =>
    !("status" in filter.before(request(path, { ...browser, ...headers }), true));
  for (const origin of ["https://192.0.2.1:16443", member]) assert.ok(passes("/api", { origin }), origin);
  for (const origin of ["null", "https://example.com"]) assert.ok(!passes("/api", { origin }), origin);
  assert.ok(passes(`${page}font`, { origin: "null" }));
  assert.ok(!passes("/api/v1/nodes/n1/proxy/exec", { origin: "null" }));
  assert.ok(
    passes("/api", { origin: "http://127.0.0.1:8001", "x-forwarded-for": "127.0.0.1" }),
    "kubectl proxy",
  );
  assert.ok(passes("/api", { origin: "http://localhost", "user-agent": "python" }));
});

test("cross-site requests through kubectl proxy are rejected, whatever credentials the proxy has", () => {
  const passes = (headers: object) =>
    !(
      "status" in
      filter.before(request("/api", { ...browser, "x-forwarded-for": "127.0.0.1", ...headers }), false)
    );
  const [own, site] = ["http://localhost:8001", "https://example.com"];
  assert.ok(passes({ origin: own, "sec-fetch-site": "same-origin" }));
  assert.ok(passes({ origin: own, upgrade: "websocket" }));
  assert.ok(!passes({ origin: "http://localhost:8080", "sec-fetch-site": "same-site" }));
  assert.ok(!passes({ origin: site, "sec-fetch-site": "cross-site" }));
  assert.ok(!passes({ origin: site, upgrade: "websocket" }));
  assert.ok(
    passes({ origin: site, upgrade: "websocket", "x-forwarded-for": "192.0.2.9" }),
    "another console",
  );
});

test("a sandboxed page can write only to a port that the user opened, and other sites cannot use the link", () => {
  const opening = request("", { "content-type": "application/json" }, "POST", JSON.stringify({ path: page }));
  const [cookie = ""] = String(links.create(opening).headers["set-cookie"]).split(";");
  const passes = (path: string, method: string, headers: object, hasCertificate = true) =>
    !(
      "status" in
      filter.before(request(path, { ...browser, origin: "null", ...headers }, method), hasCertificate)
    );
  assert.ok(passes(page, "POST", { cookie }));
  assert.ok(!passes(page, "POST", {}));
  assert.ok(!passes(page, "GET", { upgrade: "websocket" }));
  assert.ok(!passes(page.replace("web", "database"), "POST", { cookie }));
  assert.ok(!passes(page, "POST", { cookie, origin: "https://example.com" }, false));
});

test("CORS is allowed only for the cluster's API servers", () => {
  const allowed = (origin: string) =>
    responseHeaders(request("/api", { origin }), {})["access-control-allow-origin"];
  assert.deepEqual([allowed(member), allowed("https://example.com")], [member, undefined]);
});

test("every page except the dashboard is sandboxed, in addition to its own policy", () => {
  const own = {
    "content-type": "text/html",
    "content-security-policy": "img-src *",
    "service-worker-allowed": "/",
  };
  for (const path of [page, "/apis/extension.example.com/v1/page"]) {
    const headers = responseHeaders(request(path, browser), own);
    assert.match(String(headers["content-security-policy"]), /^img-src \*,sandbox allow-scripts /);
    assert.doesNotMatch(String(headers["content-security-policy"]), /allow-same-origin/);
    assert.equal(headers["service-worker-allowed"], undefined);
  }
  assert.deepEqual(responseHeaders(request("/trivet/dashboard/", browser), own), own);
});

test("a link's cookie replaces the token under its path, expires after an hour or on sign-out, and never reaches the pod", () => {
  const signedIn = { authorization: "Bearer t", "content-type": "application/json" };
  const create = (path: string) =>
    String(links.create(request("", signedIn, "POST", JSON.stringify({ path }))).headers["set-cookie"]).split(
      ";",
    )[0]!;
  const forwardedHeaders = (path: string, cookie: string) =>
    links.exchangeCookie(request(path, { cookie: `other=1; ${cookie}` })).headers;
  const first = create(page);
  assert.deepEqual(forwardedHeaders(`${page}a`, first), { cookie: "other=1", authorization: "Bearer t" });
  assert.deepEqual(forwardedHeaders("/api/v1/secrets", first), { cookie: "other=1" });
  nowMs += 3_600_000;
  assert.deepEqual(forwardedHeaders(page, first), { cookie: "other=1" });
  const second = create(page);
  links.revoke(request("", signedIn));
  assert.deepEqual(forwardedHeaders(page, second), { cookie: "other=1" });
  for (const path of ["/api/", page.replace("web", "w".repeat(1 << 20))])
    assert.throws(() => create(path), /must be the proxy path of a pod/);
});
