/** Tests requests that arrive through another proxy. `../ingress.test.ts` runs these cases. */
import assert from "node:assert/strict";
import { ingressKey } from "#ingress/names.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { countResponses, expectResponses, sendRequest } from "./clients.ts";
import type { Options } from "./clients.ts";
import { ingress } from "./ingresses.ts";
import type { Scenarios } from "./scenarios.ts";
import { addresses, named } from "./stage.ts";

const untrusted = { localAddress: addresses.pod };

function settings(more: Record<string, string> = {}): KubeObject {
  const data = {
    "use-forwarded-headers": "true",
    "proxy-real-ip-cidr": `${addresses.client}, 10.1.0.0/16`,
    ...more,
  };
  return named("ConfigMap", ingressKey, { data });
}

function forwardedFor(...lines: string[]): Options {
  return { headers: { "x-forwarded-for": lines } };
}

export const forwardingScenarios: Scenarios = {
  async "a trusted proxy that terminates TLS is not redirected"(stage, pods) {
    const redirect = { "force-ssl-redirect": "true" };
    await stage.apply(
      ingress("app", ["a.test/*=v1"], { ...redirect, affinity: "cookie" }),
      ingress("admin", ["a.test/admin*=v1"], {
        ...redirect,
        "auth-url": "http://v3.default.svc/?fail=401",
        "auth-signin": "/login",
      }),
    );
    const secure = { headers: { "x-forwarded-proto": "https", "x-forwarded-host": "b.test" } };
    await expectResponses(["a.test/", 308, secure]);
    await stage.apply(settings());
    await expectResponses(
      [
        "a.test/",
        {
          headers: { "x-forwarded-proto": "https", "x-forwarded-port": "443", "x-forwarded-host": "a.test" },
        },
        secure,
      ],
      ["a.test/", 308],
      ["a.test/", 308, { ...secure, ...untrusted }],
      ["https://a.test/", 308, { headers: { "x-forwarded-proto": "http" } }],
      ["a.test/x/..;/admin", 400, secure],
      ["a.test/admin", { responseHeaders: { location: "/login?rd=https://a.test%2Fadmin" } }, secure],
    );
    assert.equal(pods.v3.requests.at(-1)?.headers["x-original-url"], "https://a.test/admin");
    assert.match(String((await sendRequest("a.test/", secure)).responseHeaders["set-cookie"]), /; Secure$/);
    // Without a list, only loopback and private addresses are trusted.
    await stage.apply(settings({ "proxy-real-ip-cidr": "" }));
    await expectResponses(
      ["a.test/", 308, secure],
      ["a.test/", "v1", { ...secure, localAddress: "127.0.0.1" }],
    );
  },

  async "source ranges apply to the client that a trusted proxy reports"(stage) {
    await stage.apply(
      settings(),
      ingress("open", ["/open=v1"]),
      ingress("office", ["/office=v1"], {
        "allowlist-source-range": `10.9.0.0/16, fd00::/8, ${addresses.client}`,
      }),
      ingress("banned", ["/banned=v1"], { "denylist-source-range": "203.0.113.7" }),
    );
    await expectResponses(
      ["/open", { headers: { "x-real-ip": "10.9.0.1" } }, forwardedFor("10.9.0.1:5000")],
      ["/office", "v1"],
      ["/office", "v1", forwardedFor("junk, 10.9.0.1, 10.1.0.1")],
      ["/office", "v1", forwardedFor("[FD00::1]:5000")],
      ["/office", 403, forwardedFor("10.9.0.1, 203.0.113.7")],
      ["/office", 403, forwardedFor("10.9.0.1", "203.0.113.7")],
      ["/office", 403, forwardedFor("10.9.0.1, unknown")],
      ["/office", 403, { ...forwardedFor("10.9.0.1"), ...untrusted }],
      ["/office", 403, { headers: { x_forwarded_for: "10.9.0.1", "x-forwarded-for": "203.0.113.7" } }],
      ["/banned", 403, forwardedFor("::ffff:203.0.113.7")],
      ["/banned", 403, forwardedFor("unknown")],
    );
    await stage.apply(settings({ "forwarded-for-header": "CF-Connecting-IP" }));
    await expectResponses(["/office", 403, { headers: { "cf-connecting-ip": "203.0.113.7" } }]);
    await stage.apply(settings({ "proxy-real-ip-cidr": "10.1.0.0/33" }));
    await expectResponses(
      ["/office", 403, forwardedFor("10.9.0.1")],
      ["/office", "v1"],
      ["/open", "v1", forwardedFor("10.9.0.1")],
    );
    assert.match(stage.host.notes().join(), /proxy-real-ip-cidr is not a list/);
  },

  async "rate limits count each client behind a proxy, except those of limit-whitelist"(stage) {
    await stage.apply(
      settings(),
      ingress("counted", ["/counted=v1"], { "limit-rpm": "1", "limit-whitelist": "10.9.0.0/16" }),
    );
    await expectResponses(["/counted", { headers: { "x-real-ip": "10.9.0.1" } }, forwardedFor("10.9.0.1")]);
    assert.deepEqual(await countResponses("/counted", 7, forwardedFor("10.9.0.1")), { v1: 7 });
    for (const client of ["203.0.113.1", "203.0.113.2"])
      assert.deepEqual(await countResponses("/counted", 7, forwardedFor(client)), { v1: 5, 503: 2 });
  },
};
