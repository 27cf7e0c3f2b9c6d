/**
 * The node's part in OpenID Connect's code flow with PKCE. It talks to the issuer for the page, since it has the
 * issuer's CA and the page may call nothing outside of the cluster. It keeps nothing of a user and has no client secret.
 */
import { Remote } from "#apiconfig/remote.ts";
import { StatusError } from "#base/errors.ts";
import type { Issuer } from "../protocol.ts";

export interface ConfiguredIssuer extends Issuer {
  discoveryUrl: string;
  ca: string | undefined;
}

const timeoutMs = 10_000;
/** By the issuer's URL. To make one reads all the host's CAs, which is too much work for a request that anyone can send. */
const remotes = new Map<string, { ca: string | undefined; remote: Remote }>();

export async function authorizationEndpoint(issuer: ConfiguredIssuer): Promise<string> {
  return endpointOf(issuer, "authorization_endpoint");
}

/** Resolves with the ID token. */
export async function redeem(
  issuer: ConfiguredIssuer,
  grant: { code: string; verifier: string; redirect: string },
): Promise<string> {
  const form = new URLSearchParams({
    grant_type: "authorization_code",
    client_id: issuer.clientId,
    code: grant.code,
    code_verifier: grant.verifier,
    redirect_uri: grant.redirect,
  });
  const answer = await ask(issuer, await endpointOf(issuer, "token_endpoint"), form.toString());
  if (typeof answer["id_token"] === "string") return answer["id_token"];
  const reason = JSON.stringify(answer["error_description"] ?? answer["error"] ?? "no ID token");
  throw new StatusError("BadRequest", `${issuer.url} refuses the sign-in: ${reason}`);
}

async function endpointOf(issuer: ConfiguredIssuer, name: string): Promise<string> {
  const endpoint = (await ask(issuer, issuer.discoveryUrl))[name];
  if (typeof endpoint === "string" && URL.parse(endpoint)?.protocol === "https:") return endpoint;
  throw new StatusError("ServiceUnavailable", `${issuer.url} names no ${name} with https`);
}

async function ask(issuer: ConfiguredIssuer, url: string, form?: string): Promise<Record<string, unknown>> {
  const post =
    form === undefined
      ? {}
      : { body: form, headers: { "content-type": "application/x-www-form-urlencoded" } };
  try {
    const { text } = await remoteOf(issuer).call({ url: new URL(url), timeoutMs, ...post });
    return { ...(JSON.parse(text) as object) };
  } catch (cause) {
    const reason = cause instanceof SyntaxError ? "its answer is not JSON" : (cause as Error).message;
    throw new StatusError("ServiceUnavailable", `${issuer.url} can't be asked: ${reason}`, { cause });
  }
}

function remoteOf({ url, ca }: ConfiguredIssuer): Remote {
  const known = remotes.get(url);
  if (known !== undefined && known.ca === ca) return known.remote;
  const remote = new Remote({ ca });
  remotes.set(url, { ca, remote });
  return remote;
}
