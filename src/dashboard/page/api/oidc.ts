/**
 * The browser side of the OIDC authorization code flow with PKCE. It runs in a pop-up, so that the page keeps its
 * unsaved input. The issuer redirects the pop-up back with a code, which is useless without the verifier in this page's
 * memory.
 */
import type { Issuer } from "../../protocol.ts";
import { texts } from "../texts.ts";
import { dashboardApi, withQuery } from "./connection.ts";

const channelName = "trivet-oidc";
const redirect = location.origin + location.pathname;

/** Resolves with an ID token. Must be called from a click handler, because it opens a pop-up. */
export async function signInWithOidc(issuer: Issuer): Promise<string> {
  const popup = open("", "_blank", "popup,width=520,height=680");
  if (popup === null) throw new Error(texts.signIn.popupBlocked);
  const [state, verifier] = [randomText(), randomText()];
  const channel = new BroadcastChannel(channelName);
  try {
    const challenge = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier));
    const { endpoint, clientId, scope } = await discover(issuer).catch((error: unknown) => {
      popup.close();
      throw error;
    });
    popup.opener = null;
    popup.location.href = withQuery(endpoint, {
      response_type: "code",
      client_id: clientId,
      scope,
      redirect_uri: redirect,
      state,
      code_challenge: base64url(new Uint8Array(challenge)),
      code_challenge_method: "S256",
    });
    const params = await new Promise<Record<string, string>>((resolve) => {
      channel.onmessage = ({ data }: MessageEvent<Record<string, string>>) =>
        data["state"] === state && resolve(data);
    });
    const { code, error = "", error_description: reason = error, iss = issuer.url } = params;
    if (code === undefined || iss !== issuer.url) throw new Error(texts.signIn.rejected(reason));
    return await dashboardApi<string>("oidc", {
      bearer: "",
      body: { issuer: issuer.url, code, verifier, redirect },
    });
  } finally {
    channel.close();
  }
}

/**
 * In the redirected pop-up, sends the authorization code to the main page and returns true. Returns false in any other
 * window.
 */
export function handleOidcRedirect(): boolean {
  const params = new URLSearchParams(location.search);
  if (!params.has("state")) return false;
  history.replaceState(null, "", redirect);
  new BroadcastChannel(channelName).postMessage(Object.fromEntries(params));
  document.body.textContent = texts.signIn.closeWindow;
  close();
  return true;
}

/** Reads the settings again, because the issuer may have been unreachable when the page loaded. */
async function discover(issuer: Issuer): Promise<Issuer & { endpoint: string }> {
  const endpoint = await dashboardApi<string>(withQuery("oidc", { issuer: issuer.url }), { bearer: "" });
  const current = await dashboardApi<Issuer[]>("issuers", { bearer: "" });
  return { ...issuer, ...current.find(({ url }) => url === issuer.url), endpoint };
}

function randomText(): string {
  return base64url(crypto.getRandomValues(new Uint8Array(32)));
}

function base64url(bytes: Uint8Array): string {
  return bytes.toBase64({ alphabet: "base64url", omitPadding: true });
}
