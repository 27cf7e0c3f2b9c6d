/**
 * Tests HTTPRoute matches and filters. Scenario names follow the Gateway API conformance suite.
 *
 * `../ingress.test.ts` runs these cases. Its fixture, `stage`, has an API server, Trivet's ingress controller and a
 * real nginx proxy. The Services v1, v2 and v3 are echo servers.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:http2";
import { sendRequest, echoOf, eventually, expectResponses, startPod, countResponses } from "./clients.ts";
import type { Case } from "./clients.ts";
import { backend, filter, gateway, route, rule } from "./scenarios.ts";
import type { Scenarios } from "./scenarios.ts";
import { addresses, service } from "./stage.ts";

function matchRule(to: string, ...matches: object[]): object {
  return { matches, backendRefs: [backend(to)] };
}

function pairs(values: Record<string, string>): object[] {
  return Object.entries(values).map(([name, value]) => ({ name, value }));
}

function newPrefix(replacePrefixMatch: string): object {
  return { path: { type: "ReplacePrefixMatch", replacePrefixMatch } };
}

export const httpRouteScenarios: Scenarios = {
  async "HTTPRouteMatching, HTTPRouteExactPathMatching, HTTPRoutePathMatchOrder, HTTPRouteHeaderMatching, HTTPRouteQueryParamMatching, HTTPRouteMethodMatching, HTTPRouteMatchingAcrossRoutes"(
    stage,
  ) {
    await stage.apply(
      gateway("gw"),
      route("a", [
        matchRule("v1", { path: { value: "/match" } }),
        matchRule(
          "v2",
          { path: { type: "Exact", value: "/match/exact" } },
          { path: { value: "/match/prefix/" } },
        ),
        matchRule(
          "v3",
          { path: { value: "/match/exact" } },
          { path: { type: "RegularExpression", value: "/n/[0-9]+" } },
        ),
        matchRule("v1", { headers: pairs({ Version: "two" }) }, { queryParams: pairs({ animal: "whale" }) }),
        matchRule("v2", { headers: pairs({ version: "two", color: "orange" }) }),
        matchRule(
          "v3",
          { method: "PATCH" },
          { headers: [{ type: "RegularExpression", name: "x_id", value: "a+" }] },
        ),
      ]),
      route("b", [
        matchRule("v3", { path: { value: "/match" } }),
        matchRule("v2", { path: { value: "/match" }, method: "PUT" }),
      ]),
    );
    await expectResponses(
      ["/match/", "v1"],
      ["/match", "v2", { method: "PUT" }],
      ["/matches", 404],
      ["/Match", 404],
      ["/match/exact", "v2"],
      ["/match/exact/more", "v3"],
      ["/match/prefix", "v2"],
      ["/n/12", "v3"],
      ["/n/12x", 404],
      ["/", "v1", { headers: { version: "two" } }],
      ["/", "v2", { headers: { version: "two", color: "orange" } }],
      ["/", "v3", { method: "PATCH", headers: { version: "two", color: "orange" } }],
      ["/", "v3", { headers: { x_id: "aa" } }],
      ["/?animal=whale&animal=dolphin", "v1"],
      ["/?ANIMAL=whale", 404],
      ["/match/", "v2", { method: "PUT" }],
    );
  },

  async "HTTPRouteRequestHeaderModifier, HTTPRouteResponseHeaderModifier, HTTPRouteBackendRequestHeaderModifier"(
    stage,
  ) {
    const changes = {
      set: pairs({ "X-Set": "$host;}", "Content-Length": "1" }),
      add: pairs({ "X-Add": "new" }),
      remove: ["x-GONE"],
    };
    const backendFilter = filter("RequestHeaderModifier", { set: pairs({ "X-Forwarded-Proto": "https" }) });
    const filters = [filter("RequestHeaderModifier", changes), filter("ResponseHeaderModifier", changes)];
    await stage.apply(
      gateway("gw"),
      route("r", [{ filters, backendRefs: [backend("v1", { filters: [backendFilter] })] }]),
    );
    const changed = { "x-set": "$host;}", "x-add": "old,new", "x-gone": undefined };
    await expectResponses([
      "/?set=x-set:old&set=x-add:old&set=x-gone:old",
      { headers: { ...changed, "x-forwarded-proto": "https" }, responseHeaders: changed },
      { headers: { "x-set": "old", "x-add": "old", "x-gone": "old" } },
    ]);
  },

  async "HTTPRouteRedirectHostAndStatus, HTTPRouteRedirectPath, HTTPRouteRedirectPort, HTTPRouteRedirectScheme, HTTPRouteRedirectPortAndScheme, HTTPRoute303Redirect, HTTPRoute307Redirect, HTTPRoute308Redirect, HTTPRouteRewriteHost, HTTPRouteRewritePath, HTTPRouteBackendURLRewrite"(
    stage,
  ) {
    const redirect = (path: string, to: object) =>
      rule(path, undefined, { filters: [filter("RequestRedirect", to)] });
    const rewrite = (path: string, to: object) => rule(path, "v1", { filters: [filter("URLRewrite", to)] });
    const full = { path: { type: "ReplaceFullPath", replaceFullPath: "/full" } };
    await stage.apply(
      gateway("gw", { http: {}, high: { port: 8080 } }),
      route("r", [
        redirect("/host", { hostname: "example.org", statusCode: 301 }),
        redirect("/scheme", { scheme: "https", statusCode: 308 }),
        redirect("/port", { port: 8083 }),
        redirect("/usual", { port: 80, statusCode: 303 }),
        redirect("/both", { scheme: "https", port: 8443, statusCode: 307 }),
        redirect("/from", newPrefix("/to")),
        redirect("/all", full),
        rule("/marked", undefined, {
          filters: [
            filter("RequestRedirect", { scheme: "https" }),
            filter("ResponseHeaderModifier", { set: pairs({ "x-mark": "1" }) }),
          ],
        }),
        rewrite("/strip/", newPrefix("/")),
        rewrite("/prefix", { hostname: "one.test", ...newPrefix("/new") }),
        rewrite("/whole", full),
        rule("/own", undefined, {
          backendRefs: [
            backend("v2", {
              filters: [filter("URLRewrite", { hostname: "two.test", ...newPrefix("/its") })],
            }),
          ],
        }),
      ]),
    );
    const redirectCase = (url: string, status: number, location: string): Case => [
      url,
      { status, responseHeaders: { location } },
    ];
    await expectResponses(
      redirectCase("/host?q", 301, "http://example.org/host?q"),
      redirectCase("a.test:8080/host", 301, "http://example.org:8080/host"),
      redirectCase("a.test:8080/scheme", 308, "https://a.test/scheme"),
      redirectCase("/port", 302, "http://any.test:8083/port"),
      redirectCase("a.test:8080/usual", 303, "http://a.test/usual"),
      redirectCase("/both", 307, "https://any.test:8443/both"),
      redirectCase("/from/a%20b%0d%0a?q", 302, "http://any.test/to/a%20b%0d%0a?q"),
      redirectCase("/all/x", 302, "http://any.test/full"),
      ["/marked", { status: 302, responseHeaders: { "x-mark": "1" } }],
      ["/strip", { url: "/" }],
      ["/strip/three%0d%0a", { url: "/three%0d%0a" }],
      ["/prefix/two?q", { url: "/new/two?q", headers: { host: "one.test" } }],
      ["/whole/one", { url: "/full" }],
      ["/own/way", { pod: "v2", url: "/its/way", headers: { host: "two.test" } }],
    );
  },

  async "HTTPRouteWeight, HTTPRouteRequestHeaderModifierBackendWeights, and sessions across weighted backends"(
    stage,
    pods,
  ) {
    const marked = (name: string, weight: number) =>
      backend(name, {
        weight,
        filters: [filter("RequestHeaderModifier", { set: pairs({ backend: name }) })],
      });
    const backendRefs = [marked("v1", 70), marked("v2", 30), marked("v3", 0)];
    const sessionPersistence = {
      sessionName: "s",
      absoluteTimeout: "1h",
      cookieConfig: { lifetimeType: "Permanent" },
    };
    await stage.apply(
      gateway("gw"),
      route("r", [{ backendRefs }, rule("/s", undefined, { backendRefs, sessionPersistence })]),
    );
    await expectResponses(["/", 200]);
    const { v1 = 0, v2 = 0 } = await countResponses("/", 300);
    // The tolerance is six standard deviations.
    assert.ok(v1 + v2 === 300 && Math.abs(v1 - 210) < 48, `${v1} and ${v2}`);
    assert.deepEqual(
      [pods.v1, pods.v2].map(({ requests }) => requests.at(-1)?.headers["backend"]),
      ["v1", "v2"],
    );
    const { pod = "", responseHeaders } = await sendRequest("/s");
    const [cookie = ""] = responseHeaders["set-cookie"] ?? [];
    assert.match(cookie, /^s=.*Max-Age=3600/);
    assert.deepEqual(await countResponses("/s", 30, { headers: { cookie: cookie.split(";")[0] } }), {
      [pod]: 30,
    });
  },

  async "HTTPRouteRequestMirror, HTTPRouteRequestMultipleMirrors, HTTPRouteRequestPercentageMirror"(
    stage,
    pods,
  ) {
    const mirror = (name: string, more = {}) =>
      filter("RequestMirror", { backendRef: backend(name), ...more });
    const marked = filter("RequestHeaderModifier", { set: pairs({ "x-mark": "1" }) });
    await stage.apply(
      gateway("gw"),
      route("r", [
        rule("/both", "v1", { filters: [marked, mirror("v2"), mirror("v3")] }),
        rule("/never", "v1", { filters: [mirror("v2", { percent: 0 })] }),
        rule("/half", "v1", { filters: [mirror("v2", { fraction: { numerator: 1, denominator: 2 } })] }),
      ]),
    );
    await expectResponses(
      ["/never", "v1"],
      ["/both?q", { pod: "v1", bodyBytes: 100_000 }, { method: "POST", body: Buffer.alloc(100_000) }],
    );
    for (const { requests } of [pods.v2, pods.v3])
      await eventually(["POST", "/both?q", 100_000, "1"], () => {
        const last = requests.at(-1);
        return [last?.method, last?.url, last?.bodyBytes, last?.headers["x-mark"]];
      });
    assert.ok(!pods.v2.requests.some(({ url }) => url === "/never"));
    assert.deepEqual(await countResponses("/half", 100), { v1: 100 });
    // The tolerance is six standard deviations.
    assert.ok(Math.abs(pods.v2.requests.filter(({ url }) => url === "/half").length - 50) < 31);
  },

  async "HTTPRouteRetry, HTTPRouteTimeoutRequest, HTTPRouteTimeoutBackendRequest"(stage, pods) {
    await stage.apply(
      gateway("gw"),
      route("r", [
        rule("/retry", "v1", {
          retry: { codes: [500, 429], attempts: 3, backoff: "20ms" },
          timeouts: { request: "0s" },
        }),
        rule("/request", "v1", { timeouts: { request: "200ms" } }),
        rule("/attempt", "v2", { timeouts: { backendRequest: "200ms" }, retry: { attempts: 1 } }),
      ]),
    );
    await expectResponses(["/retry", 200]);
    const startedMs = performance.now();
    const { status, bodyBytes, method } = await sendRequest("/retry?fail=500&times=3", {
      method: "POST",
      body: "abc",
    });
    assert.deepEqual([status, bodyBytes, method], [200, 3, "POST"]);
    assert.ok(performance.now() - startedMs >= 55);
    const failed = await sendRequest("/retry?fail=429&times=4");
    assert.deepEqual([failed.status, failed.pod], [429, "v1"]);
    assert.equal((await sendRequest("/retry?fail=503&times=1")).status, 503);
    for (const url of ["/request?hang", "/attempt?hang"]) assert.equal((await sendRequest(url)).status, 504);
    await eventually([1, 2], () =>
      [pods.v1, pods.v2].map(
        ({ requests }) => requests.filter(({ url }) => /^\/(request|attempt)/.test(url)).length,
      ),
    );
  },

  async "HTTPRouteCORS, HTTPRouteCORSAllowCredentialsBehavior, HTTPRouteBackendProtocolH2C, HTTPRouteBackendProtocolWebSocket"(
    stage,
    pods,
  ) {
    const cors = {
      allowOrigins: ["https://*.bar.com"],
      allowMethods: ["*"],
      allowHeaders: ["x-a", "x-b"],
      maxAge: 3600,
    };
    await stage.apply(
      ...service("h2c", [(await startPod("h2c", { isHttp2: true })).port], {
        appProtocol: "kubernetes.io/h2c",
      }),
      ...service("ws", [pods.v2.port], { appProtocol: "kubernetes.io/ws" }),
      gateway("gw"),
      route("r", [
        rule("/cors", "v1", { filters: [filter("CORS", cors)] }),
        rule("/trusting", "v1", { filters: [filter("CORS", { ...cors, allowCredentials: true })] }),
        rule("/h2c", "h2c"),
        rule("/ws", "ws"),
      ]),
    );
    const preflight = (origin: string) => ({
      method: "OPTIONS",
      headers: { origin, "access-control-request-method": "POST" },
    });
    const allowed = Object.entries({
      "allow-origin": "https://www.bar.com",
      "allow-methods": "POST",
      "allow-headers": "x-a, x-b",
      "max-age": "3600",
      "allow-credentials": undefined,
    });
    await expectResponses(
      [
        "/cors",
        {
          status: 204,
          responseHeaders: Object.fromEntries(
            allowed.map(([name, value]) => [`access-control-${name}`, value]),
          ),
        },
        preflight("https://www.bar.com"),
      ],
      [
        "/cors",
        { status: 204, responseHeaders: { "access-control-allow-origin": undefined } },
        preflight("https://foobar.com"),
      ],
      ...Object.entries({ "https://a.bar.com": "true", "https://foobar.com": undefined }).map(
        ([origin, value]): Case => [
          "/trusting",
          { pod: "v1", responseHeaders: { "access-control-allow-credentials": value } },
          { headers: { origin } },
        ],
      ),
      ["/h2c/a%2Fb?q", { pod: "h2c", version: "2.0", url: "/h2c/a%2Fb?q" }],
    );
    assert.equal(await echoOf("/ws"), "v2:hello");
    await eventually(200, async () => {
      const session = connect(`http://${addresses.node}`).on("error", () => undefined);
      const [headers] = await once(session.request({ ":path": "/h2c" }).resume(), "response").catch(() => []);
      session.destroy();
      return headers?.[":status"];
    });
  },
};
