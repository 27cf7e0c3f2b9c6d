/**
 * Tests details of ingress-nginx annotations that existing Helm charts rely on.
 *
 * `../ingress.test.ts` runs these cases. Its fixture, `stage`, has an API server, Trivet's ingress controller and a
 * real nginx proxy. The Services v1, v2 and v3 are echo servers.
 */
import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { sendRequest, expectResponses } from "./clients.ts";
import { ingress } from "./ingresses.ts";
import type { Scenarios } from "./scenarios.ts";
import { named, service } from "./stage.ts";

const authUrl = "http://v3.default.svc/check";

function redirectsTo(location: string, status = 302) {
  return { status, responseHeaders: { location } };
}

export const chartScenarios: Scenarios = {
  async "rewrite-target accepts the path itself, a query or a URL"(stage) {
    const to = (target: string) => ({ "rewrite-target": target });
    await stage.apply(
      ingress("same", ["a.test/*=v1", "b.test/~=v1", "a.test/flat*=v1"], to("/")),
      ingress("query", ["/query/(.*)~=v1"], to("/index.php?page=${1}x")),
      ingress("bare", ["/bare/(.*)~=v1"], to("/$1?")),
      ingress("away", ["/away/(.*)~=gone"], to("https://new.test/$1")),
      ingress("back", ["/back/(.*)~=v1"], to("$scheme://$host/find?q=$1?")),
      ingress("moved", ["/moved/(.*)~=v1"], {
        "use-regex": "1",
        "permanent-redirect": "https://new.test/$1$is_args$args",
      }),
    );
    await expectResponses(
      ["a.test/style.css?v=1", { url: "/style.css?v=1" }],
      ["b.test/style.css", { url: "/style.css" }],
      ["a.test/flat/x", { url: "/" }],
      ["/query/a%20b%26c?d=%20", { url: "/index.php?page=a%20b%26cx&d=%20" }],
      ["/query/a", { url: "/index.php?page=ax" }],
      ["/bare/a%3Fb?c", { url: "/a%3Fb" }],
      ["/away/a%0D%0Ab?c", redirectsTo("https://new.test/a%0D%0Ab?c")],
      ["/back/a%26b?c", redirectsTo("http://any.test/find?q=a%26b")],
      ["/moved/a?b", redirectsTo("https://new.test/a?b", 301)],
    );
  },

  async "app-root applies regardless of the paths"(stage) {
    const root = { "app-root": "/app" };
    await stage.apply(
      ingress("deep", ["a.test/app*=v1", "b.test/=v1"], root),
      ingress("expression", ["c.test/(.*)~=v1"], { ...root, "rewrite-target": "/$1" }),
    );
    await expectResponses(
      ["a.test/", redirectsTo("/app")],
      ["https://b.test/", redirectsTo("/app")],
      ["c.test/", redirectsTo("/app")],
      ["c.test/app", "v1"],
      ["a.test/other", 404],
    );
  },

  async "a missing class in the legacy annotation is reported, and served once it exists"(stage) {
    await stage.apply(ingress("old", ["a.test/*=v2"], { "kubernetes.io/ingress.class": "nginx" }));
    await stage.warning("old", "ClassNotFound", "IngressClass nginx does not exist");
    await stage.apply(named("IngressClass", "nginx", { spec: { controller: "trivet.dev/ingress" } }));
    await expectResponses(["a.test/", "v2"]);
  },

  async "authentication cookies reach the client, and the password does not reach the pod"(stage, pods) {
    const cookies = "set=set-cookie:a&set=set-cookie:b";
    await stage.apply(
      named("Secret", "users", { stringData: { auth: `ann:{SHA}${hash("sha1", "word", "base64")}\n` } }),
      ingress("basic", ["a.test/*=v1", "a.test/.well-known/acme-challenge/token~=v2"], {
        "auth-type": "basic",
        "auth-secret": "users",
        "use-regex": "true",
        "force-ssl-redirect": "true",
      }),
      ingress("renewing", ["/renewing=v1"], { "auth-url": `${authUrl}?${cookies}` }),
      ingress("always", ["/always=v1"], {
        "auth-url": `${authUrl}?${cookies}&fail=403`,
        "auth-always-set-cookie": "true",
      }),
      ingress("unknown", ["/unknown=v1"], {
        "auth-url": `${authUrl}?${cookies}&fail=401`,
        "auth-method": "POST",
        "auth-signin": "https://login.test/?rm=$request_method",
        "auth-signin-redirect-param": "next",
        "auth-snippet": "proxy_set_header X-Forwarded-Method $request_method;\n",
      }),
    );
    const signIn = "https://login.test/?rm=PUT&next=http://any.test%2Funknown";
    await expectResponses(
      ["https://a.test/", 401],
      ["https://a.test/", { pod: "v1", headers: { authorization: undefined } }, { auth: "ann:word" }],
      ["a.test/.well-known/acme-challenge/token", "v2"],
      ["/renewing?set=set-cookie:own", { pod: "v1", responseHeaders: { "set-cookie": ["own", "a", "b"] } }],
      ["/renewing?fail=500&set=set-cookie:own", { status: 500, responseHeaders: { "set-cookie": ["own"] } }],
      ["/always", { status: 403, responseHeaders: { "set-cookie": ["a", "b"] } }],
      [
        "/unknown",
        { status: 302, responseHeaders: { location: signIn, "set-cookie": ["a", "b"] } },
        { method: "PUT" },
      ],
    );
    const { method, headers } = pods.v3.requests.at(-1)!;
    assert.deepEqual([method, headers["x-forwarded-method"]], ["POST", "PUT"]);
  },

  async "proxy-buffer-size allows large headers, also from an auth-url"(stage) {
    const largeBuffer = { "proxy-buffer-size": "128k" };
    await stage.apply(
      ingress("tight", ["/tight=v1"]),
      ingress("roomy", ["/roomy=v1"], largeBuffer),
      ingress("rpc", ["/rpc=v1"], { ...largeBuffer, "backend-protocol": "GRPC" }),
      ingress("known", ["/known=v1"], { ...largeBuffer, "auth-url": `${authUrl}?headerBytes=70000` }),
    );
    await expectResponses(
      ["/tight?headerBytes=70000", 502],
      ["/roomy?headerBytes=70000", "v1", { maxHeaderSize: 1 << 17 }],
      ["/known", "v1"],
    );
  },

  async "canaries work with regular expressions and without pods, and session cookies are per path"(stage) {
    const canary = { canary: "true", "canary-weight": "100" };
    await stage.apply(
      ...service("none", []),
      ingress("main", ["/api/(.*)~=v1", "/idle~=v1"], { "rewrite-target": "/$1" }),
      ingress("canary", ["/api/(.*)~=v2", "/idle~=none"], canary),
      ingress("sticky", ["/one/*=v1", "s.test/*=v1"], { affinity: "cookie" }),
    );
    await expectResponses(["/api/x", { pod: "v2", url: "/x" }], ["/idle", "v1"], ["/one", "v1"]);
    assert.match(String((await sendRequest("/one/x")).responseHeaders["set-cookie"]), /; Path=\/one;/);
    assert.match(String((await sendRequest("s.test/x")).responseHeaders["set-cookie"]), /; Path=\/;/);
  },

  async "a backend can name the targetPort, and a certificate covers a host that `tls` omits"(stage, pods) {
    const [baseService, slice] = service("aimed", [pods.v2.port]);
    const spec = { clusterIP: "None", ports: [{ name: "web", port: 80, targetPort: 8080 }] };
    const defaultBackend = { service: { name: "aimed", port: { number: 8080 } } };
    const tls = [{ hosts: ["a.test"], secretName: "both" }];
    await stage.apply(
      { ...baseService!, spec },
      slice!,
      await stage.tlsSecret("both", "a.test", "b.test"),
      ingress("loose", ["a.test/x=v1", "b.test/x=v1", "c.test/x=v1"], {}, { tls, defaultBackend }),
    );
    await expectResponses(["https://b.test/", { pod: "v2", certificate: "a.test" }], ["c.test/x", "v1"]);
  },
};
