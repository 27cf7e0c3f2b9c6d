/**
 * Tests ingress-nginx snippets, `auth-url` routing and hostname ownership (the first namespace to use a hostname
 * controls it).
 *
 * `../ingress.test.ts` runs these cases. Its fixture, `stage`, has an API server, Trivet's ingress controller and a
 * real nginx proxy. The Services v1, v2 and v3 are echo servers.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { until } from "#lib/testing/until.test-support.ts";
import { seniorityRecordKey } from "#ingress/control/seniority-record.ts";
import { ignoreAnnotation } from "#ingress/names.ts";
import { preinstallNginx } from "../../scripts/test-programs/ingress.ts";
import { sendRequest, expectResponses } from "./clients.ts";
import { ingress } from "./ingresses.ts";
import type { Scenarios } from "./scenarios.ts";
import { addresses, named, service } from "./stage.ts";

export const accessControlScenarios: Scenarios = {
  async "snippets restrict addresses, paths, methods and headers"(stage) {
    await stage.apply(
      ingress("office", ["office.test/*=v1"], {
        "configuration-snippet": `allow ${addresses.client}; deny all; proxy_set_header X-User "";`,
      }),
      ingress("shop", ["shop.test/*=v1"], {
        "server-snippet": `
          location /metrics { deny all; }
          location ~* "\\.(env|bak)$" { deny all; return 404; }
          location = /robots.txt { return 200 "Disallow: /"; }
          location /files { limit_except GET { deny all; } }
          if ( $request_uri ~ "^/health" ) { return 403; }
          if ($http_user_agent ~* (crawler|spider)) { return 444; }
          rewrite ^/old/(.*)$ /new/$1 permanent;`,
      }),
      // JavaScript accepts these expressions, and PCRE does not.
      ingress("odd", ["odd.test/*=v1"], { "server-snippet": "location ~ (?<=a+)b { deny all; }" }),
      ingress("open", ["a.test/*=v1"]),
      ingress("admin", ["a.test/admin(?<=n+)~=v1"], { "use-regex": "true", "allowlist-source-range": "::1" }),
    );
    const forged = { headers: { "x-user": "boss", x_user: "boss" } };
    await expectResponses(
      ["office.test/", { pod: "v1", headers: { "x-user": undefined, x_user: undefined } }, forged],
      ["office.test/", 403, { localAddress: addresses.pod }],
      ["shop.test/a%2Fb", { pod: "v1", url: "/a%2Fb" }],
      ["shop.test/metrics", 403],
      ["shop.test//x/../%6Detrics/y", 403],
      ["shop.test/x/..;/metrics", 400],
      ["shop.test/metrics/../x", { url: "/x" }],
      ["shop.test/a/.ENV", 404],
      ["shop.test/robots.txt", { status: 200, responseHeaders: { "content-type": "text/plain" } }],
      ["shop.test/files/a", "v1"],
      ["shop.test/files/a", 403, { method: "DELETE" }],
      ["shop.test/%68ealth", 403],
      ["shop.test/", 0, { headers: { "user-agent": "A Spider" } }],
      ["shop.test/old/a%0D%0Ab?c", { status: 301, responseHeaders: { location: "/new/a%0D%0Ab?c" } }],
      ["odd.test/ab", 500],
      ["a.test/admin", 500],
      ["a.test/", "v1"],
    );
  },

  async "access control that is not implemented closes an Ingress until it opts out"(stage) {
    const key = "traefik.ingress.kubernetes.io/router.middlewares";
    await stage.apply(ingress("moved", ["a.test/*=v1"], { [key]: "sso@file" }));
    await expectResponses(["a.test/", 503]);
    await stage.warning("moved", "InvalidAnnotation", `503, unless ${ignoreAnnotation} lists the annotation`);
    await stage.apply(ingress("moved", ["a.test/*=v1"], { [key]: "sso@file", [ignoreAnnotation]: key }));
    await expectResponses(["a.test/", "v1"]);
  },

  async "an auth-url request is rewritten like a client's request"(stage, pods) {
    const url = "a.test/SSO/a%20b?fail=401";
    await stage.apply(
      ingress("app", ["a.test/*=v1"], { "auth-url": `http://${url}` }),
      ingress("sso", ["a.test/sso(/|$)(.*)~=v3"], {
        "rewrite-target": "/v1/$2?of=$2",
        "upstream-vhost": "inner",
      }),
    );
    await expectResponses(["a.test/private", 401]);
    const [authRequest, direct] = [pods.v3.requests.at(-1), await sendRequest(url)];
    assert.deepEqual([authRequest?.url, authRequest?.headers.host], [direct.url, "inner"]);
  },

  async "an auth-url follows the NetworkPolicies of another namespace"(stage, pods) {
    const policy = (...rules: object[]) =>
      named("NetworkPolicy", "other/only", { spec: { podSelector: {}, ingress: rules } });
    await stage.apply(
      ...service("other/sso", [pods.v2.port]),
      policy(),
      ingress("asking", ["a.test/*=v1"], { "auth-url": "http://sso.other.svc/isolated" }),
    );
    await expectResponses(["a.test/", 503]);
    assert.ok(!pods.v2.requests.some(({ url }) => url === "/isolated"));
    await stage.warning("asking", "InvalidAnnotation", "NetworkPolicy other/only does not allow");
    const namespaceSelector = { matchLabels: { "kubernetes.io/metadata.name": "default" } };
    await stage.apply(policy({ from: [{ namespaceSelector }] }));
    await expectResponses(["a.test/", "v1"]);
  },

  async "an ExternalName reaches a Service of another namespace while its NetworkPolicies allow it"(
    stage,
    pods,
  ) {
    const spec = { type: "ExternalName", externalName: "sso.other.svc.cluster.local" };
    await stage.apply(
      ...service("other/sso", [pods.v2.port]),
      named("Service", "alias", { spec }),
      ingress("outpost", ["a.test/outpost*=alias"]),
      ingress("app", ["a.test/*=v1"], { "auth-url": "http://$host/outpost?fail=401" }),
    );
    await expectResponses(["a.test/outpost", "v2"], ["a.test/", 401]);
    await stage.apply(named("NetworkPolicy", "other/closed", { spec: { podSelector: {} } }));
    await expectResponses(["a.test/outpost", 503], ["a.test/", 503]);
    await stage.warning("outpost", "RefNotPermitted", "NetworkPolicy other/closed");
  },

  async "use-regex applies to the other Ingresses of a host while it is set"(stage) {
    await stage.apply(
      ingress("api", ["a.test/api/v[0-9]+/users~=v2"]),
      ingress("site", ["a.test/(.*)~=v1"], { "use-regex": "true" }),
    );
    await expectResponses(["a.test/api/v2/users", "v2"], ["a.test/api/vx/users", "v1"]);
    await stage.apply(ingress("site", ["a.test/*=v1"]));
    await expectResponses(["a.test/api/v2/users", "v1"]);
    await stage.warning("api", "LiteralPath", "use-regex");
  },

  async "a hostname keeps its owner when an older Ingress is edited while no controller runs"(stage, pods) {
    await stage.apply(
      ingress("old", ["old.test/*=v1"]),
      ...service("other/shop", [pods.v2.port]),
      ingress("other/shop", ["kept.test/*=shop"]),
    );
    const record = async () => JSON.stringify(await stage.get("ConfigMap", seniorityRecordKey));
    await until(async () => (await record()).includes("kept.test other"), "the record of hostnames");
    await stage.host.switch({ enable: [], disable: ["ingress"] });
    await until(
      async () => !existsSync(stage.dir) && !("80" in (await stage.portStates())),
      "the proxy to stop",
    );
    await stage.apply(ingress("old", ["kept.test/*=v1", "kept.test/added=v1"]));
    preinstallNginx(stage.dir);
    await stage.enable();
    await expectResponses(["kept.test/added", "v1"], ["kept.test/", "v2"]);
    await stage.remove(ingress("other/shop", []));
    await expectResponses(["kept.test/", "v1"]);
  },
};
