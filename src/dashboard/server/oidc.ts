/**
 * The server side of the OIDC authorization code flow with PKCE. The node calls the issuer on behalf of the page,
 * because the node has the issuer's CA and the page cannot connect outside the cluster. No user data is stored.
 */
import { setTimeout as delay } from "node:timers/promises";
import * as v from "valibot";
import { InvalidDataError, parseJson } from "#lib/base/validate.ts";
import { RemoteClient } from "#apiserver/webhook/remote.ts";
import { errorMessage, StatusError } from "#lib/base/errors.ts";
import type { Issuer } from "../protocol.ts";
import { dashboardPrefix } from "./http.ts";

export interface ConfiguredIssuer extends Issuer {
  discoveryUrl: string;
  ca: string | undefined;
  /** Never sent to the page. */
  clientSecret?: string | undefined;
  /** The administrator has set the scopes, so the discovery document does not restrict them. */
  isScopeExplicit?: boolean;
}

type Fields = Record<string, unknown>;

const timeoutMs = 10_000;
/** An unreachable issuer must not hide the sign-in buttons of the others. */
const listingTimeoutMs = 2_000;
const discoveryLifetimeMs = 60_000;
/** Caches discovery documents by URL. Failed requests are not cached. */
const discoveries = new Map<string, { expiresMs: number; document: Promise<Fields> }>();
/**
 * Caches HTTP clients by issuer URL. Creating one reads all of the host's CAs, which is too expensive for an
 * unauthenticated request.
 */
const remotes = new Map<string, { ca: string | undefined; remote: RemoteClient }>();

/** Omits scopes that the issuer does not advertise: Entra ID, Google and Keycloak reject a request for `groups`. */
export async function publicSettingsOf(issuer: ConfiguredIssuer): Promise<Issuer> {
  const { url, clientId, scope, isScopeExplicit } = issuer;
  if (isScopeExplicit) return { url, clientId, scope };
  const document = await Promise.race([
    // `authorizationEndpoint` reports the error when a user signs in.
    discover(issuer).catch(() => undefined),
    delay(listingTimeoutMs, undefined, { ref: false }),
  ]);
  const scopes = scope
    .split(" ")
    .filter((each) => each === "openid" || allows(document?.["scopes_supported"], each));
  return { url, clientId, scope: scopes.join(" ") };
}

export async function authorizationEndpoint(issuer: ConfiguredIssuer): Promise<string> {
  return endpointOf(issuer, "authorization_endpoint");
}

/** Exchanges an authorization code for an ID token. */
export async function exchangeCode(
  issuer: ConfiguredIssuer,
  grant: { code: string; verifier: string; redirect: string },
): Promise<string> {
  const form = new URLSearchParams({
    grant_type: "authorization_code",
    code: grant.code,
    code_verifier: grant.verifier,
    redirect_uri: grant.redirect,
  });
  const headers: Record<string, string> = { "content-type": "application/x-www-form-urlencoded" };
  if (issuer.clientSecret !== undefined) {
    // Anyone can call this. It must not redeem codes of other applications that share the client.
    if (grant.verifier === "" || !URL.parse(grant.redirect)?.pathname.endsWith(`${dashboardPrefix}/`))
      throw new StatusError("BadRequest", "the authorization code was not issued to the dashboard");
    const login = [issuer.clientId, issuer.clientSecret].map(encodeURIComponent).join(":");
    if (allows((await discover(issuer))["token_endpoint_auth_methods_supported"], "client_secret_basic"))
      headers["authorization"] = `Basic ${btoa(login)}`;
    else form.set("client_secret", issuer.clientSecret);
  }
  // Some issuers reject a client that identifies itself twice.
  if (!headers["authorization"]) form.set("client_id", issuer.clientId);
  const response = await fetchJson(issuer, await endpointOf(issuer, "token_endpoint"), {
    headers,
    body: form.toString(),
  });
  if (typeof response["id_token"] === "string") return response["id_token"];
  const reason = JSON.stringify(response["error_description"] ?? response["error"] ?? "no ID token");
  throw new StatusError("BadRequest", `${issuer.url} rejected the sign-in: ${reason}`);
}

async function endpointOf(issuer: ConfiguredIssuer, name: string): Promise<string> {
  const endpoint = (await discover(issuer))[name];
  if (typeof endpoint === "string" && URL.parse(endpoint)?.protocol === "https:") return endpoint;
  throw new StatusError("ServiceUnavailable", `the discovery document of ${issuer.url} has no HTTPS ${name}`);
}

/** The lists in a discovery document are optional. A missing list allows every value. */
function allows(list: unknown, value: string): boolean {
  return !Array.isArray(list) || list.includes(value);
}

function discover(issuer: ConfiguredIssuer): Promise<Fields> {
  const url = issuer.discoveryUrl;
  const cached = discoveries.get(url);
  if (cached !== undefined && performance.now() < cached.expiresMs) return cached.document;
  const document = fetchJson(issuer, url);
  discoveries.set(url, { expiresMs: performance.now() + discoveryLifetimeMs, document });
  document.catch(() => discoveries.delete(url));
  return document;
}

async function fetchJson(
  issuer: ConfiguredIssuer,
  url: string,
  post?: { headers: Record<string, string>; body: string },
): Promise<Fields> {
  try {
    const { status, text } = await remoteOf(issuer).call({ url: new URL(url), timeoutMs, ...post });
    if (post === undefined && status !== 200) throw new Error(`${url} responded with status ${status}`);
    return parseJson(v.looseObject({}), text, url);
  } catch (cause) {
    const reason = cause instanceof InvalidDataError ? "the response is not JSON" : errorMessage(cause);
    throw new StatusError("ServiceUnavailable", `failed to query issuer ${issuer.url}: ${reason}`, { cause });
  }
}

function remoteOf({ url, ca }: ConfiguredIssuer): RemoteClient {
  const cached = remotes.get(url);
  if (cached !== undefined && cached.ca === ca) return cached.remote;
  const remote = new RemoteClient({ ca });
  remotes.set(url, { ca, remote });
  return remote;
}
