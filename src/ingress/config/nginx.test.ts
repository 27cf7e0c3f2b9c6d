import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultHeaderLimits } from "../plan/model.ts";
import type { Frame, Port } from "../plan/model.ts";
import { renderNginxConfig } from "./nginx.ts";

const plain = { isHttp2: false };

function render(port: Partial<Port>, profiles: Frame["profiles"] = {}, hasIpv6 = false): string {
  const ports = [{ port: 80, isTls: false, takesH2c: false, streams: [], httpsHostnames: [], ...port }];
  const program = { modules: "m", scripts: "s", libraries: "l" };
  return renderNginxConfig(
    { ports, profiles, headerLimits: defaultHeaderLimits },
    { program, prefaceScript: "p.js", workers: 2, openFilesMax: 1024, hasIpv6 },
  );
}

function stream(hostname: string, ...ips: string[]) {
  return { id: "s", hostname, endpoints: ips.map((ip) => ({ ip, port: 8443, weight: 50 })) };
}

test("stream modules are loaded only for ports that need them", () => {
  const modules = (port: Partial<Port>) => render(port).match(/ngx_stream\w*(?=_module)/g);
  assert.equal(modules({}), null);
  assert.deepEqual(modules({ isTls: true, streams: [stream("a.test")] }), ["ngx_stream"]);
  assert.deepEqual(modules({ takesH2c: true }), ["ngx_stream", "ngx_stream_js"]);
});

test("a port has one listener for each IP family of the host", () => {
  const listeners = /(?<=listen )\S+:80(?= )/g;
  assert.deepEqual(render({}).match(listeners), ["0.0.0.0:80"]);
  assert.deepEqual(render({ takesH2c: true }, {}, true).match(listeners), ["0.0.0.0:80", "[::]:80"]);
});

test("backends behind a NodePort receive the port that clients use", () => {
  assert.match(render({ port: 30080, shownAs: 8080 }), /X-Forwarded-Port 8080;/);
});

test("an invalid hostname never reaches the configuration", () => {
  const text = render({ isTls: true, streams: [stream("invalid; x")], httpsHostnames: ["invalid }"] });
  assert.doesNotMatch(text, /invalid[; ]/);
});

test("a stream lists its endpoints, and closes connections if it has none", () => {
  assert.match(
    render({ streams: [stream("a.test", "2001:db8::1")] }),
    /server \[2001:db8::1\]:8443 weight=50;/,
  );
  assert.match(render({ streams: [stream("a.test")] }), /80-s.sock proxy_protocol;\s+return "";/);
});

test("verified and unverified TLS connections do not share a pool", () => {
  const unverified = { transport: { ...plain, tls: {} } };
  const verified = { transport: { ...plain, tls: { verify: { hostname: "a.test", authorities: "ca" } } } };
  const text = render({}, { a: unverified, b: verified, c: unverified });
  assert.deepEqual(text.match(/(?<=https:\/\/transport-)\d/g), ["0", "1", "0"]);
  assert.equal(text.match(/proxy_ssl_verify on/g)?.length, 1);
});

test("retries buffer the body, and omit code 499, which nginx rejects", () => {
  const text = render({}, { a: { transport: plain, retryCodes: [499, 503] } });
  assert.match(text, /error_page 503 = @a;.*proxy_request_buffering on;.*location @a-last/s);
  assert.doesNotMatch(render({}, { a: { transport: plain } }), /proxy_request_buffering on/);
});
