/** Fuzzes the nginx snippets, annotations and path patterns of an Ingress, which any tenant can write. */
import { fuzzParsers } from "#lib/testing/fuzz.test-support.ts";
import { nginxPrefix } from "./annotation-names.ts";
import { boundedMatch, UndecidedError } from "./bounded-regex.ts";
import { parseIngress } from "./parsed-ingress.ts";
import { isRegex, literalPrefixOf } from "./patterns.ts";
import { SnippetError } from "./snippet-syntax.ts";
import { translateSnippet } from "./snippets.ts";

/** The API server's limit for the annotations of an object. */
const maxBytes = 256 << 10;

fuzzParsers(1000, {
  "an nginx snippet": {
    seeds: [
      "allow 10.0.0.0/8; deny fd00::1; # note\ndeny all;\n",
      "location ~* \"^/(admin|a\\.b)\" { if ($http_x_a != 'b') { return 403; } limit_except GET { deny all; } }",
      'if ($request_method = OPTIONS) { add_header A "b" always; return 204; }\nlocation = /a { internal; }',
      "rewrite ^/a/(.*)$ https://${host}/$1? permanent; return 301 $scheme://$server_name$request_uri;",
      'proxy_set_header X-A $http_x_a; more_set_input_headers "X-B: c"; proxy_read_timeout 5s; proxy_buffer_size 4k;',
    ],
    tokens: ["content_by_lua_block", "${", "(?i)", "(?P<a>", "options"],
    brackets: [
      ["location /a {", "}"],
      ["if ($uri) {", "}"],
      ["(", ")"],
      ["[", "]"],
      ["(?=", ")"],
    ],
    maxBytes,
    errors: [SnippetError],
    parse: translateSnippet,
  },
  "the annotations of an Ingress": {
    seeds: [
      "rewrite-target=/a/$1?b\nupstream-vhost=a.example\nx-forwarded-prefix=/a\napp-root=/b\nserver-alias=a.example, b.example",
      "whitelist-source-range=10.0.0.0/8, ::1\ndenylist-source-range=10.1.0.0/16\nlimit-rps=5\nproxy-body-size=8m",
      "enable-cors=true\ncors-allow-origin=https://*.a.example, http://b:80\ncors-allow-headers=A, B\ncors-max-age=5",
      "auth-url=https://a.example:8/b?c=$host\nauth-signin=https://$host/a?rd=$escaped_request_uri\nauth-response-headers=A,B",
      "canary=true\ncanary-weight=5\ncanary-by-header=a\ncanary-by-header-pattern=^a+\naffinity=cookie\nsession-cookie-path=/a",
      "permanent-redirect=https://a.example/$request_uri\nproxy-read-timeout=5\nauth-type=basic\nauth-secret=a/b\nauth-realm=c",
    ],
    maxBytes,
    parse(text) {
      const lines = text.split("\n").map((line) => /^([\w-]{0,63})=?(.*)/s.exec(line)!);
      const annotations = Object.fromEntries(lines.map(([, name, value]) => [nginxPrefix + name, value!]));
      parseIngress({ metadata: { name: "a", namespace: "b", annotations } });
    },
  },
  "the regular expression of a path": {
    seeds: ["/a(/|$)(.*)", "(?i)^/(?:v[0-9]+|b\\.c){1,2}/[^/\\]]*?\\d$"],
    brackets: [
      ["(", ")"],
      ["(", ")*"],
      ["(?:a|", ")"],
    ],
    maxBytes,
    regressions: ["[0-(?i)^]", "/|(/|$)(.*)".repeat(20_000)],
    errors: [UndecidedError],
    parse: (text) => [
      literalPrefixOf(text),
      isRegex(text) && boundedMatch(text, "/a/v1/b.c", { left: 10_000 }),
    ],
  },
});
