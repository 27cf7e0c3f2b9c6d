import assert from "node:assert/strict";
import { createServer } from "node:https";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { loopbackPki } from "#kube/config-file/config-file.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { listen } from "#lib/http/loopback-servers.test-support.ts";
import { withClientSettings } from "./client-settings.ts";
import { authorizationEndpoint, publicSettingsOf, exchangeCode } from "./oidc.ts";

const pki = await loopbackPki();
const grant = { code: "c", verifier: "v", redirect: "https://node.test/trivet/dashboard/" };

/** Starts a fake issuer, whose ID token shows how the client authenticated. */
async function startIssuer(t: TestContext, discovery: object) {
  const server = createServer(pki, async (request, response) => {
    const posted = new URLSearchParams(await text(request)).get("client_secret") ?? "";
    const token = `basic=${atob(request.headers.authorization?.slice(6) ?? "")} post=${posted}`;
    response.end(
      JSON.stringify({ ...discovery, authorization_endpoint: url, token_endpoint: url, id_token: token }),
    );
  });
  const url: string = `https://127.0.0.1:${await listen(t, server)}/${crypto.randomUUID()}`;
  const issuer = { url, discoveryUrl: url, ca: pki.ca, clientId: "app", scope: "openid email groups" };
  await authorizationEndpoint(issuer);
  return issuer;
}

test("scopes that the issuer does not advertise are not requested", async (t) => {
  const scopeWith = async (scopes?: string[]) =>
    (await publicSettingsOf(await startIssuer(t, { scopes_supported: scopes }))).scope;
  assert.equal(await scopeWith(["openid", "profile", "email"]), "openid email");
  assert.equal(await scopeWith(["groups"]), "openid groups");
  assert.equal(await scopeWith(), "openid email groups");
});

test("the client secret is sent by a supported method, and only for the dashboard's own grants", async (t) => {
  const basic = await startIssuer(t, {});
  const post = await startIssuer(t, { token_endpoint_auth_methods_supported: ["client_secret_post"] });
  const clientSecret = "a:b";
  assert.equal(await exchangeCode(basic, grant), "basic= post=");
  assert.equal(await exchangeCode({ ...basic, clientSecret }, grant), "basic=app:a%3Ab post=");
  assert.equal(await exchangeCode({ ...post, clientSecret }, grant), "basic= post=a:b");
  for (const foreign of [{ verifier: "" }, { redirect: "http://localhost:8000/" }])
    await assert.rejects(
      exchangeCode({ ...basic, clientSecret }, { ...grant, ...foreign }),
      /not issued to the dashboard/,
    );
});

test("a Secret in kube-system overrides one issuer's settings, and the page never gets the client secret", async (t) => {
  const api = testServer();
  t.after(() => api.close());
  await api.ready();
  const client = createClient({
    transport: api.handler,
    userAgent: "test",
    user: { name: "admin", groups: ["system:masters"] },
  });
  const issuers = [await startIssuer(t, { scopes_supported: ["openid"] }), await startIssuer(t, {})];
  for (const [index, namespace] of ["kube-system", "default"].entries()) {
    const stringData = {
      issuer: issuers[index]!.url,
      "client-id": "web",
      "client-secret": "s\n",
      scopes: "email, roles",
    };
    const secret = { metadata: { namespace, name: "sso" }, type: "trivet.dev/oidc-client", stringData };
    await client.create({ group: "", version: "v1", plural: "secrets" }, secret);
  }
  const [first, second] = await withClientSettings(client, issuers);
  assert.deepEqual([first!.clientSecret, second!.clientSecret], ["s", undefined]);
  assert.deepEqual(await publicSettingsOf(first!), {
    url: first!.url,
    clientId: "web",
    scope: "openid email roles",
  });
});
