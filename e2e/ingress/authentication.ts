/** Tests `satisfy`, password maps and the headers of authentication requests. `../ingress.test.ts` runs these cases. */
import assert from "node:assert/strict";
import { eventually, expectResponses, sendRequest } from "./clients.ts";
import { ingress } from "./ingresses.ts";
import type { Scenarios } from "./scenarios.ts";
import { addresses, named } from "./stage.ts";

const basic = { "auth-type": "basic", "auth-secret": "users" };
const users = named("Secret", "users", { stringData: { auth: "ann:{PLAIN}word" } });
const refusing = { "auth-url": "http://v3.default.svc/?fail=401", "auth-response-headers": "X-User" };
const admitting = { ...refusing, "auth-url": "http://v3.default.svc/?set=x-user:ann" };
const forged = { headers: { "x-user": "boss" } };
const anonymous = { pod: "v1", headers: { "x-user": undefined } };

export const authenticationScenarios: Scenarios = {
  async "satisfy any admits a listed address without authentication, and others with it"(stage) {
    const home = { satisfy: "any", "whitelist-source-range": addresses.client };
    await stage.apply(
      users,
      ingress("basic", ["/basic=v1"], { ...home, ...basic }),
      ingress("all", ["/all=v1"], { ...home, ...basic, satisfy: "all" }),
      ingress("denied", ["/denied=v1"], { ...home, ...basic, "denylist-source-range": addresses.pod }),
      ingress("alone", ["/alone=v1"], home),
      ingress("refusing", ["/refusing=v1"], { ...home, ...refusing }),
      ingress("admitting", ["/admitting=v1"], { ...home, ...admitting }),
    );
    const away = { localAddress: addresses.pod };
    await expectResponses(
      ["/basic", "v1"],
      ["/basic", 401, away],
      ["/basic", 401, { ...away, auth: "ann:wrong" }],
      ["/basic", "v1", { ...away, auth: "ann:word" }],
      ["/all", 401],
      ["/all", 403, { ...away, auth: "ann:word" }],
      ["/denied", 403, { ...away, auth: "ann:word" }],
      ["/alone", 403, away],
      ["/refusing", anonymous, forged],
      ["/refusing", { bodyBytes: 100_000 }, { method: "POST", body: Buffer.alloc(100_000) }],
      ["/refusing", 401, away],
      ["/admitting", { headers: { "x-user": "ann" } }, away],
    );
  },

  async "satisfy any accepts either a password or the authentication service"(stage) {
    await stage.apply(
      users,
      ingress("refusing", ["/refusing=v1"], { satisfy: "any", ...basic, ...refusing }),
      ingress("admitting", ["/admitting=v1"], { satisfy: "any", ...basic, ...admitting }),
      ingress("both", ["/both=v1"], { ...basic, ...refusing }),
    );
    await expectResponses(
      ["/refusing", { status: 401, responseHeaders: { "www-authenticate": 'Basic realm="Login"' } }],
      ["/refusing", 401, { auth: "ann:wrong" }],
      ["/refusing", 401, { headers: { authorization: "basic !" } }],
      ["/refusing", anonymous, { ...forged, auth: "ann:word" }],
      ["/admitting", { headers: { "x-user": "ann" } }],
      ["/both", 401, { auth: "ann:word" }],
    );
  },

  async "an auth-map follows its Secret, and a realm is sent as UTF-8"(stage) {
    const secret = (ann: string) => named("Secret", "users", { stringData: { ann, bob: "{PLAIN}other" } });
    const realm = "Geschützt 管理 $host";
    await stage.apply(
      secret("{PLAIN}word\n"),
      ingress("map", ["/map=v1"], { ...basic, "auth-secret-type": "auth-map", "auth-realm": realm }),
    );
    const challenge = Buffer.from(`Basic realm="${realm}"`).toString("latin1");
    await expectResponses(
      ["/map", { status: 401, responseHeaders: { "www-authenticate": challenge } }],
      ["/map", "v1", { auth: "ann:word" }],
      ["/map", "v1", { auth: "bob:other" }],
    );
    await stage.apply(secret("{PLAIN}new"));
    await expectResponses(["/map", 401, { auth: "ann:word" }], ["/map", "v1", { auth: "ann:new" }]);
    await stage.remove(users);
    await expectResponses(["/map", 503, { auth: "ann:new" }]);
  },

  async "the authentication service sees the host that was routed, and no forged forwarding header"(
    stage,
    pods,
  ) {
    await stage.apply(ingress("app", ["a.test/*=v1"], { "auth-url": "http://v3.default.svc/?site=$host" }));
    const names = ["forwarded", "proxy", "x_real_ip", "x_forwarded-for", "x-forwarded_host"];
    const headers = Object.fromEntries(names.map((name) => [name, "forged"]));
    await expectResponses(["A.test:80/", "v1", { headers, path: "http://b.test/" }]);
    const received = pods.v3.requests.at(-1)!;
    assert.deepEqual([received.url, names.filter((name) => name in received.headers)], ["/?site=a.test", []]);
  },

  async "only the authentication service receives the headers that an Ingress sets for it"(stage, pods) {
    await stage.apply(
      ingress("app", ["a.test/*=v1"], {
        ...admitting,
        "auth-proxy-set-headers": "default/headers",
        "auth-request-redirect": "$scheme://$host/back",
      }),
    );
    await expectResponses(["a.test/", 503]);
    const data = {
      "X-Group": "admins",
      Authorization: "Bearer $cookie_token",
      Cookie: "",
      Host: "sso",
      "X-Client": "$http_x_real_ip",
      "X-Original-Method": "${remote_addr} $uri",
    };
    await stage.apply(named("ConfigMap", "headers", { data }));
    const headers = { "x-group": "guests", cookie: "token=t" };
    await expectResponses([
      "a.test/a%0Ab",
      {
        pod: "v1",
        headers: { ...headers, host: "a.test", authorization: undefined, "x-original-url": undefined },
      },
      { headers: { ...headers, x_group: "guests", x_real_ip: "10.9.0.1" } },
    ]);
    const received = pods.v3.requests.at(-1)!.headers;
    assert.partialDeepStrictEqual(
      { ...received },
      {
        host: "sso",
        authorization: "Bearer t",
        "x-group": "admins",
        "x-client": addresses.client,
        "x-original-url": "http://a.test/a%0Ab",
        "x-original-method": `${addresses.client} /a%0Ab`,
        "x-auth-request-redirect": "http://a.test/back",
      },
    );
    assert.deepEqual([received.cookie, received["x_group"]], [undefined, undefined]);
    await stage.apply(named("ConfigMap", "headers", { data: { "X-Group": "owners" } }));
    await eventually("owners", async () => {
      await sendRequest("a.test/");
      return pods.v3.requests.at(-1)?.headers["x-group"];
    });
  },
};
