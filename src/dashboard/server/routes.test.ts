import assert from "node:assert/strict";
import { createServer } from "node:net";
import { test } from "node:test";
import type { StatusError } from "#lib/base/errors.ts";
import type { RouteRequest } from "#lib/base/http.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import type { Services } from "./routes.ts";
import { createRoutes } from "./routes.ts";

test("unauthenticated sign-in requests hold a limited number of connections to the issuer", async (t) => {
  const server = createServer((socket) => socket.destroy());
  t.after(() => server.close());
  const port = await listenOnFreePort(server);
  const url = `https://127.0.0.1:${port}`;
  const issuers = async () => [{ url, discoveryUrl: url, clientId: "", scope: "", ca: undefined }];
  const { handler } = createRoutes({ issuers } as Services).find(({ path }) => path.endsWith("/oidc"))!;
  const startSignIn = () =>
    handler({ method: "GET", query: `issuer=${url}` } as RouteRequest).then(
      ({ status }) => status,
      ({ code }: StatusError) => code,
    );
  const codes = await Promise.all(Array.from({ length: 17 }, startSignIn));
  assert.deepEqual(codes.slice(-2), [503, 429]);
  assert.equal(await startSignIn(), 503);
});
