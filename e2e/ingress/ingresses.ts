/**
 * Tests Ingresses, ingress-nginx annotations, and the warnings for invalid configuration.
 *
 * `../ingress.test.ts` runs these cases. Its fixture, `stage`, has an API server, Trivet's ingress controller and a
 * real nginx proxy. The Services v1, v2 and v3 are echo servers.
 */
import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { once } from "node:events";
import { connect } from "node:http2";
import { buffer } from "node:stream/consumers";
import type { KubeObject } from "#kube/kinds/object.ts";
import { addresses, named, service } from "./stage.ts";
import { sendRequest, echoOf, eventually, expectResponses, startPod, countResponses } from "./clients.ts";
import type { Scenarios } from "./scenarios.ts";

/**
 * Builds an Ingress from "host/path=service" rules. A path ends in "*" for Prefix and in "~" for
 * ImplementationSpecific.
 */
export function ingress(
  key: string,
  rules: string[],
  annotations: Record<string, string> = {},
  spec: object = {},
): KubeObject {
  const all = rules.map((rule) => {
    const [, host, path, mark, name] = /^([^/]*)(.*?)([*~]?)=([\w-]+)$/s.exec(rule) ?? [];
    const pathType = { "*": "Prefix", "~": "ImplementationSpecific" }[mark ?? ""] ?? "Exact";
    return { ...(host && { host }), http: { paths: [{ path, pathType, backend: backendOf(name) }] } };
  });
  const prefixed = Object.entries(annotations).map(([name, value]) => [
    name.includes("/") ? name : `nginx.ingress.kubernetes.io/${name}`,
    value,
  ]);
  return named("Ingress", key, { spec: { rules: all, ...spec } }, Object.fromEntries(prefixed));
}

function backendOf(name: string | undefined): object {
  return { service: { name, port: { name: "web" } } };
}

export const ingressScenarios: Scenarios = {
  async "hosts, types of paths and default backends"(stage) {
    await stage.apply(
      ingress("paths", [
        "a.test/foo=v1",
        "a.test/foo/*=v2",
        "a.test/foo/bar*=v3",
        "*.w.test/*=v2",
        "/any*=v3",
      ]),
      ingress("fallback", ["b.test/x*=v1"], {}, { defaultBackend: backendOf("v2") }),
      ingress("foreign", ["c.test/*=v1"], {}, { ingressClassName: "other" }),
    );
    await expectResponses(
      [
        "a.test/foo",
        { pod: "v1", headers: { "x-forwarded-for": addresses.client, "x-forwarded-proto": "http" } },
        { headers: { "x-forwarded-for": "10.0.0.1" } },
      ],
      ["A.test.:80/foo/", "v2"],
      ["a.test/foo/bar/a%2Fb?x=%20", { pod: "v3", url: "/foo/bar/a%2Fb?x=%20" }],
      ["a.test/foo/barn", "v2"],
      ["a.test/foo/bar/../../foo", "v1"],
      ["a.test/food", 404],
      ["a.test/FOO", 404],
      ["x.w.test/", "v2"],
      ["x.y.w.test/", 404],
      ["w.test/", 404],
      ["whoever.test/any", "v3"],
      ["b.test/y", "v2"],
      ["c.test/", 404],
      ["a.test/foo", "v1", { host: "::1", localAddress: "::1" }],
    );
    const status = async (name: string) => (await stage.get("Ingress", `default/${name}`))["status"];
    await eventually({ loadBalancer: { ingress: [{ ip: addresses.node }] } }, () => status("paths"));
    assert.deepEqual(await status("foreign"), { loadBalancer: {} });
    await stage.warning("foreign", "ClassNotFound", "IngressClass other does not exist");
    await stage.apply(ingress("all", [], {}, { defaultBackend: backendOf("v3") }));
    await expectResponses(["c.test/", "v3"]);
  },

  async "certificates by server name, renewed without a restart, and HTTP/2"(stage) {
    const tls = [
      { hosts: ["a.test"], secretName: "a" },
      { hosts: ["*.w.test"], secretName: "w" },
    ];
    await stage.apply(
      await stage.tlsSecret("a", "a.test"),
      await stage.tlsSecret("w", "*.w.test"),
      ingress("secure", ["a.test/*=v1", "x.w.test/*=v2", "plain.test/*=v3"], {}, { tls }),
    );
    await expectResponses(
      ["https://a.test/", { pod: "v1", certificate: "a.test", headers: { "x-forwarded-proto": "https" } }],
      ["https://x.w.test/", { pod: "v2", certificate: "*.w.test" }],
      ["https://plain.test/", { pod: "v3", certificate: "Trivet ingress placeholder" }],
      ["a.test/x?y", { status: 308, responseHeaders: { location: "https://a.test/x?y" } }],
      ["plain.test/", "v3"],
    );
    const session = connect(`https://${addresses.node}`, {
      servername: "a.test",
      ca: stage.authority.certificate,
    });
    // The larger responses finish while the proxy waits for the client's flow control window.
    const sizes = [0, 1024, 65_536, 70_000, 1 << 20];
    const responses = sizes.map(async (bytes) => {
      const stream = session.request({ ":authority": "a.test", ":path": `/?bytes=${bytes}` });
      const [[headers], body] = await Promise.all([once(stream, "response"), buffer(stream)]);
      return [headers[":status"], body.length];
    });
    assert.deepEqual(
      await Promise.all(responses).finally(() => session.close()),
      sizes.map((bytes) => [200, bytes]),
    );
    await stage.apply(await stage.tlsSecret("a", "renewed", "a.test"));
    await expectResponses(["https://a.test/", { certificate: "renewed" }]);
  },

  async "WebSockets, large bodies, IPv6 pods and unreachable pods"(stage, pods) {
    const six = await startPod("six", { ip: addresses.pod6 });
    await stage.apply(
      ...service("six", [six.port], { ip: addresses.pod6 }),
      ...service("half", [pods.v1.port, 9]),
      ...service("none", []),
      ingress("web", ["/*=v1", "/six=six", "/half=half", "/none=none"]),
    );
    await expectResponses(
      ["/six", "six"],
      ["/none", 503],
      ["/", { bodyBytes: 50 << 20 }, { method: "PUT", body: Buffer.alloc(50 << 20) }],
    );
    assert.deepEqual(await countResponses("/half", 10, { method: "POST", body: "x" }), { v1: 10 });
    assert.equal(await echoOf("/"), "v1:hello");
    await expectResponses([
      "/",
      { headers: { upgrade: undefined } },
      { headers: { upgrade: "h2c", connection: "upgrade" } },
    ]);
  },

  async "annotations that rewrite, redirect and limit"(stage) {
    await stage.apply(
      ingress("rewrite", ["/api(/|$)(.*)~=v1"], {
        "rewrite-target": "/$2",
        "upstream-vhost": "inner",
        "x-forwarded-prefix": "/api",
      }),
      ingress("moved", ["/old*=v1"], { "permanent-redirect": "https://new.test$request_uri" }),
      ingress("root", ["root.test/*=v2"], { "app-root": "/app", "server-alias": "alias.test" }),
      ingress("small", ["/small=v1"], { "proxy-body-size": "1k", "proxy-read-timeout": "1" }),
      ingress("near", ["/near=v1"], { "whitelist-source-range": `10.0.0.0/8, ${addresses.client}/32, ::1` }),
      ingress("far", ["/far=v1"], { "denylist-source-range": "198.51.100.0/24" }),
      ingress("cors", ["/cors=v1"], { "enable-cors": "true", "cors-allow-origin": "https://*.a.test" }),
      ingress("rate", ["/rate=v1"], { "limit-rpm": "3", "limit-burst-multiplier": "1" }),
      ingress("forced", ["/forced=v1"], { "force-ssl-redirect": "true" }),
    );
    const origin = "https://x.a.test";
    await expectResponses(
      [
        "/api/a%20b?c",
        {
          url: "/a%20b?c",
          headers: { host: "inner", "x-forwarded-prefix": "/api", "x-forwarded-host": "any.test" },
        },
      ],
      ["/api", { url: "/" }],
      ["/old/x", { status: 301, responseHeaders: { location: "https://new.test/old/x" } }],
      ["root.test/", { status: 302, responseHeaders: { location: "/app" } }],
      ["alias.test/app", "v2"],
      ["/small", 413, { method: "POST", body: Buffer.alloc(1025) }],
      [
        "/small",
        413,
        { method: "POST", body: Buffer.alloc(1025), headers: { "transfer-encoding": "chunked" } },
      ],
      ["/small", 200, { method: "POST", body: Buffer.alloc(1024) }],
      ["/near", 200],
      ["/near", 403, { localAddress: addresses.pod }],
      ["/far", 403],
      [
        "/cors",
        {
          responseHeaders: {
            "access-control-allow-origin": origin,
            "access-control-allow-credentials": "true",
          },
        },
        { headers: { origin } },
      ],
      ["/forced", 308],
    );
    assert.equal((await sendRequest("/small?hang")).status, 504);
    assert.deepEqual(await countResponses("/rate", 5), { v1: 3, 503: 2 });
  },

  async "annotations for sessions and canaries"(stage, pods) {
    await stage.apply(
      ...service("both", [pods.v1.port, pods.v2.port]),
      ingress("sticky", ["/sticky=both"], {
        affinity: "cookie",
        "session-cookie-name": "route",
        "session-cookie-max-age": "60",
      }),
      ingress("main", ["/app=v1"]),
      ingress("canary", ["/app=v2"], {
        canary: "true",
        "canary-weight": "50",
        "canary-by-header": "X-New",
        "canary-by-cookie": "new",
      }),
    );
    await expectResponses(["/app", "v2", { headers: { "x-new": "always" } }], ["/sticky", 200]);
    assert.deepEqual(await countResponses("/app", 20, { headers: { cookie: "a=b; new=never" } }), { v1: 20 });
    assert.deepEqual(Object.keys(await countResponses("/app", 40)).sort(), ["v1", "v2"]);
    const { pod = "", responseHeaders } = await sendRequest("/sticky");
    const [cookie = ""] = responseHeaders["set-cookie"] ?? [];
    assert.match(cookie, /^route=[\w.]+; Path=\/sticky; Max-Age=60; HttpOnly$/);
    assert.deepEqual(await countResponses("/sticky", 10, { headers: { cookie: cookie.split(";")[0] } }), {
      [pod]: 10,
    });
  },

  async "authentication annotations fail closed"(stage) {
    const authUrl = "http://v3.default.svc.cluster.local/check";
    await stage.apply(
      named("Secret", "users", { stringData: { auth: `ann:{SHA}${hash("sha1", "word", "base64")}\n` } }),
      ingress("basic", ["/basic=v1"], { "auth-type": "basic", "auth-secret": "users", "auth-realm": "off" }),
      ingress("known", ["/known=v1"], {
        "auth-url": `${authUrl}?set=x-user:ann`,
        "auth-response-headers": "X-User, X-Role",
      }),
      ingress("oauth", ["a.test/oauth2*=v3"]),
      ingress("unknown", ["a.test/*=v1"], {
        "auth-url": "https://$host/oauth2/auth?fail=401",
        "auth-signin": "https://$host/start",
      }),
      ingress("outside", ["/outside=v1"], { "auth-url": "http://login.elsewhere.test/" }),
      ingress("mutual", ["/mutual=v1"], { "auth-tls-secret": "default/ca" }),
      ingress("typo", ["/typo=v1"], { "whitelist-source-range": "10.0.0.0/33" }),
    );
    await expectResponses(
      ["/basic", 401],
      ["/basic", 401, { auth: "ann:wrong" }],
      ["/basic", "v1", { auth: "ann:word" }],
      [
        "/known",
        { pod: "v1", bodyBytes: 4, headers: { "x-user": "ann", "x-role": undefined } },
        { method: "POST", body: "body", headers: { "x-role": "boss" } },
      ],
      [
        "a.test/a?b",
        { status: 302, responseHeaders: { location: "https://a.test/start?rd=http://a.test%2Fa%3Fb" } },
      ],
      ["/outside", 503],
      ["/mutual", 503],
      ["/typo", 503],
    );
    assert.match(
      await stage.warning("mutual", "InvalidAnnotation"),
      /auth-tls-secret is not implemented: requests are answered with 503/,
    );
  },

  async "missing, conflicting and invalid references are reported, and the rest is served"(stage) {
    const [one, other] = [await stage.tlsSecret("odd", "odd.test"), await stage.tlsSecret("odd", "odd.test")];
    const stringData = {
      ...(one["stringData"] as object),
      "tls.key": (other["stringData"] as Record<string, string>)["tls.key"],
    };
    const tls = [
      { hosts: ["odd.test"], secretName: "odd" },
      { hosts: ["gone.test"], secretName: "gone" },
    ];
    await stage.apply(
      { ...one, stringData },
      ingress("first", ["a.test/*=v1", "a.test/lost=late", "odd.test/*=v1"], {}, { tls }),
      ingress("second", ["a.test/*=v2", "a.test/own=v2", '/a";}b$host#{~=v3'], {
        "configuration-snippet": "expires 1h;",
      }),
    );
    await expectResponses(
      ["a.test/", "v1"],
      ["a.test/own", "v2"],
      ["a.test/lost", 503],
      ["/a%22;%7Db$host%23%7B", "v3"],
      ["https://odd.test/", { pod: "v1", certificate: "Trivet ingress placeholder" }],
    );
    assert.equal(
      await stage.warning("second", "PathConflict"),
      "a.test/ is served by the older Ingress default/first",
    );
    assert.equal(await stage.warning("first", "BackendNotFound"), "Service default/late does not exist");
    await stage.warning(
      "first",
      "InvalidCertificate",
      "default/odd has a certificate that does not match its key",
    );
    await stage.warning("first", "InvalidCertificate", "default/gone does not exist");
    await stage.warning(
      "second",
      "InvalidAnnotation",
      "configuration-snippet has directives that are not implemented and are ignored: expires",
    );
    await stage.apply(...service("late", [(await startPod("late")).port]), one);
    await expectResponses(["a.test/lost", "late"], ["https://odd.test/", { certificate: "odd.test" }]);
  },
};
