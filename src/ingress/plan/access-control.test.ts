import assert from "node:assert/strict";
import { test } from "node:test";
import { ignoreAnnotation } from "../names.ts";
import type { Candidate } from "./model.ts";
import { originsRegex } from "./patterns.ts";
import { planOf } from "./plan.test-support.ts";
import { app, outcomeOf, readySlice } from "./requests.test-support.ts";

const office = { "allowlist-source-range": "10.0.0.0/8" };

function outcomeWith(annotations: Record<string, string>): string {
  const users = { kind: "Secret", metadata: { namespace: "a", name: "users" }, data: { auth: "ann:{SHA}x" } };
  return outcomeOf(planOf(...app("a/app", ["h/"], annotations), users), "h/admin");
}

test("a snippet is enforced, is ignored as harmless, or makes its Ingress fail closed", () => {
  const expected = {
    "a/app": [
      'more_set_headers "X-Frame-Options: deny"; add_header X-Frame-Options deny always; # deny all;',
      'proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection "upgrade"; proxy_read_timeout 1h;',
      "allow 192.0.2.1; deny 192.0.2.0/24; deny all;",
      "location = /admin/ { deny all; } location ~ ^/ADMIN { deny all; }",
      "if ($request_method = 'OPTIONS') { add_header A b; return 204; } proxy_ssl_verify off;",
      "rewrite ^/.well-known/webfinger /index.php last; location = /robots.txt { allow all; access_log off; }",
    ],
    403: [
      "deny 192.0.2.1; allow all;",
      "allow 192.0.2.2; allow ::/0; deny all;",
      "location /adm{deny all;}",
      'location ~* "^/(ADMIN|x{2})" {return 403;}',
      "location ^~ /admin { allow 10.0.0.0/8; deny all; }",
      'if ($http_x_key != "a b") { return 403; }',
      "if ($request_uri = /admin) { return 403; }",
      "limit_except POST { deny all; }",
    ],
    404: ["location /admin { deny all; return 404; }", "location /admin { internal; }"],
    302: ["rewrite ^/admin / redirect;", "return https://$server_name/;"],
    503: [
      "deny all",
      "expires 1h\ndeny all;",
      "deny 10.0.0.0/33;",
      'auth_basic "x";',
      "include acl.conf;",
      "access_by_lua_block { ngx.exit(403) }",
      "set $no 1; if ($no) { return 403; }",
      "location ~ ( { deny all; }",
      "location /admin { proxy_pass http://sso; }",
      "rewrite ^/(.*) /public/$1 break;",
      "if ($request_method != OPTIONS) { return 299; }",
      "ssl_verify_client on;",
      "deny all;".repeat(501),
    ],
  };
  for (const name of ["configuration-snippet", "server-snippet", "nginx.org/location-snippets"])
    for (const [outcome, snippets] of Object.entries(expected))
      for (const snippet of snippets) assert.equal(outcomeWith({ [name]: snippet }), outcome, snippet);
});

test("access control annotations of other controllers are enforced or fail closed, unless the Ingress opts out", () => {
  const expected = {
    401: { "ingress.kubernetes.io/auth-secret": "users" },
    403: {
      "ingress.kubernetes.io/whitelist-source-range": "10.0.0.0/8",
      "haproxy.org/deny-list": "192.0.2.1",
      "haproxy.router.openshift.io/ip_whitelist": "10.0.0.1 10.0.0.2",
      "alb.ingress.kubernetes.io/inbound-cidrs": "10.0.0.0/8",
    },
    503: {
      "ingress.kubernetes.io/auth-type": "forward",
      "nginx.ingress.kubernetes.io/whitelist-source-ranges": "10.0.0.0/8",
      "nginx.ingress.kubernetes.io/modsecurity-snippet": "SecRuleEngine On",
      "haproxy.org/allow-list": "patterns/ips",
      "haproxy-ingress.github.io/oauth": "oauth2_proxy",
      "traefik.ingress.kubernetes.io/router.middlewares": "a-sso@kubernetescrd",
      "alb.ingress.kubernetes.io/auth-type": "oidc",
      "alb.ingress.kubernetes.io/scheme": "internal",
      "nginx.org/basic-auth-secret": "users",
      "nginx.com/jwt-key": "key",
      "konghq.com/plugins": "key",
      "ingress.pomerium.io/allowed_domains": "[example.org]",
    },
    "a/app": {
      "alb.ingress.kubernetes.io/auth-type": "none",
      "alb.ingress.kubernetes.io/ssl-policy": "strict",
      "traefik.ingress.kubernetes.io/router.entrypoints": "websecure",
      "nginx.ingress.kubernetes.io/enable-global-auth": "false",
      "nginx.ingress.kubernetes.io/limit-whitelist": "10.0.0.0/8",
      "ingress.kubernetes.io/ssl-redirect": "true",
      "checksum/auth": "1",
    },
  };
  for (const [outcome, annotations] of Object.entries(expected))
    for (const [key, value] of Object.entries(annotations)) {
      assert.equal(outcomeWith({ [key]: value }), outcome, key);
      assert.equal(outcomeWith({ [key]: value, [ignoreAnnotation]: `x/y, ${key}` }), "a/app", key);
    }
});

test("the host owner's server-snippet applies to all Ingresses, and any other only within its namespace", () => {
  const outcomes = (key: string, snippet: string): string[] => {
    const others = [...app("a/app", ["h/a", "h/.well-known/acme-challenge/t"]), ...app("b/app", ["h/b"])];
    const result = planOf(...others, ...app(key, ["h/c"], { "server-snippet": snippet }));
    return ["h/a", "h/b", "h/.well-known/acme-challenge/t"].map((url) => outcomeOf(result, url));
  };
  assert.deepEqual(outcomes("a/guard", "deny all;"), ["403", "403", "a/app"]);
  assert.deepEqual(outcomes("b/guard", "auth_request /x;"), ["a/app", "503", "a/app"]);
});

test("requests for a host with a server-snippet do not fall through to wildcards", () => {
  const annotations = { "server-snippet": "location /admin { deny all; }", "server-alias": "alias.test" };
  const guard = app("a/guard", ["h.test/api"], annotations);
  for (const rule of ["*.test/", "/"]) {
    const result = planOf(...guard, ...app("a/all", [rule]));
    assert.deepEqual(
      ["h.test/admin", "alias.test/admin", "h.test/", "other.test/admin"].map((url) =>
        outcomeOf(result, url),
      ),
      ["403", "403", "404", "a/all"],
    );
  }
  const defaultBackend = { service: { name: "rest", port: { number: 80 } } };
  assert.equal(
    outcomeOf(planOf(...guard, ...app("b/rest", ["h.test/b"], {}, { defaultBackend })), "h.test/"),
    "b/rest",
  );
  const guest = app("b/guest", ["h.test/b"], annotations);
  assert.equal(outcomeOf(planOf(...app("a/all", ["h.test/a", "/"]), ...guest), "h.test/admin"), "a/all");
});

test("a header that a server-snippet clears reaches no other Ingress of the host", () => {
  const guard = app("a/guard", ["h/"], { "server-snippet": "more_clear_input_headers X-User;" });
  const filtersWith = (annotations: Record<string, string>) => {
    const { table, closed } = planOf(...guard, ...app("a/sibling", ["h/sibling"], annotations));
    assert.equal(closed.size, 0);
    return (JSON.parse(table.get("site 443 h")!) as Candidate[])[0]!.rule.targets[0]!.filters;
  };
  for (const annotations of [{}, { "ssl-passthrough": "true" }])
    assert.partialDeepStrictEqual(filtersWith(annotations), [{ remove: ["x-user"] }]);
  assert.partialDeepStrictEqual(filtersWith({ "auth-url": "http://web.a.svc/" }), [{ headers: ["x-user"] }]);
});

test("neither an alias nor an invalid path regex bypasses access control", () => {
  const open = app("a/open", ["h/"], { "server-alias": "alias" });
  for (const [path, outcome] of Object.entries({
    "/admin": "403",
    "/admin/*": "403",
    "/admin(/|$).*+": "503",
  })) {
    const result = planOf(...open, ...app("a/admin", [`h${path}`], office));
    assert.deepEqual(
      ["h/admin/x", "alias/admin/x", "alias/"].map((url) => outcomeOf(result, url)),
      [outcome, outcome, "a/open"],
    );
  }
});

test("a protected Exact path is also a regular expression where those are enabled", () => {
  const regex = { "use-regex": "true" };
  const outcomes = (path: string, own: object, hostWide: object): string[] => {
    const result = planOf(
      ...app("a/open", ["h/"], { ...hostWide }),
      ...app("a/admin", [`h${path}=`], { ...office, ...own }),
    );
    return ["h/admin/x", `h${path}`, "h/"].map((url) => outcomeOf(result, url));
  };
  assert.deepEqual(outcomes("/admin(/|$)", regex, {}), ["403", "403", "a/open"]);
  assert.deepEqual(outcomes("/admin(/|$)", {}, regex), ["403", "403", "a/open"]);
  assert.deepEqual(outcomes("/admin(", regex, {}), ["503", "403", "a/open"]);
  assert.deepEqual(outcomes("/admin(/|$)", {}, {}), ["a/open", "403", "a/open"]);
  assert.deepEqual(outcomes("/admin", regex, {}), ["a/open", "403", "a/open"]);
});

test("an invalid list of CORS origins allows no origin", () => {
  const annotations = { "enable-cors": "true", "cors-allow-origin": "https://bücher.test" };
  const { table, warnings } = planOf(...app("a/app", ["h/"], annotations));
  assert.equal(/"origins":"(.*?)"/.exec(table.get("site 80 h")!)?.[1], originsRegex([]));
  assert.match(warnings[0]!.problem.message, /cors-allow-origin/);
});

test("a canary receives no requests if its access control would not be enforced", () => {
  const canary = app("a/canary", ["h/"], { canary: "true", "canary-weight": "100", ...office });
  assert.equal(outcomeOf(planOf(...app("a/app", ["h/"]), ...canary, readySlice), "h/"), "a/app");
  assert.equal(planOf(...app("a/app", ["h/"], office), ...canary, readySlice).closed.size, 0);
});
