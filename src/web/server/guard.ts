/**
 * What an API server needs once browsers hold credentials for it. Pods' pages come from the dashboard's own origin,
 * so they are put into a sandbox without any; no other site's page gets to use the browser's certificate; and the
 * dashboards of the cluster's other nodes may call this one, which is how they outlive their own.
 */
import { StatusError } from "#base/errors.ts";
import type { HttpFilter, HttpRequest, HttpResponse } from "#base/http.ts";
import { mount, refusal } from "./answers.ts";
import type { Links } from "./links.ts";
import { proxyPrefixOf } from "./links.ts";

/** All but allow-same-origin. The last lets a page's own requests carry the cookie of its link. */
const sandbox =
  "sandbox allow-scripts allow-forms allow-popups allow-modals allow-downloads allow-same-site-none-cookies";

/** `isMember`: whether an origin is one of the cluster's API servers. */
export function guard(isMember: (origin: string) => boolean, links: Links): HttpFilter {
  return {
    before(request, hasCertificate) {
      const { origin } = request.headers;
      if (origin === undefined) return links.admit(request);
      if (isMember(origin))
        return request.method === "OPTIONS" && "access-control-request-method" in request.headers
          ? preflight()
          : links.admit(request);
      if (!isForeign(request, origin, hasCertificate)) return links.admit(request);
      return refusal(new StatusError("Forbidden", "pages of pods and of other sites may not call the API"));
    },
    after({ path, headers: { origin, "user-agent": agent } }, response) {
      const headers = (response.headers = { ...response.headers });
      if (origin !== undefined && isMember(origin)) {
        headers["access-control-allow-origin"] = origin;
        headers["access-control-allow-credentials"] = "true";
        headers["access-control-expose-headers"] = "warning";
        headers["vary"] = [headers["vary"] ?? [], "Origin"].flat().join(", ");
      }
      // Whatever the path: extension API servers and nodes answer with what they like, too.
      if (path === `${mount}/` || (headers["content-type"] === "application/json" && !isBrowser(agent)))
        return;
      headers["content-security-policy"] = [headers["content-security-policy"] ?? [], sandbox].flat();
      delete headers["service-worker-allowed"];
      delete headers["clear-site-data"];
    },
  };
}

function isForeign({ path, headers }: HttpRequest, origin: string, hasCertificate: boolean): boolean {
  // A sandboxed page, which may go on talking to pods.
  if (origin === "null") return proxyPrefixOf(path) === undefined;
  // Other clients' WebSockets name any origin, and behind `kubectl proxy` the page's is not this server's.
  if (!hasCertificate || !isBrowser(headers["user-agent"]) || "x-forwarded-for" in headers) return false;
  return headers["sec-fetch-site"] !== "same-origin" && origin !== `https://${headers["host"]}`;
}

function isBrowser(agent = ""): boolean {
  return agent.startsWith("Mozilla/");
}

function preflight(): HttpResponse {
  const headers = {
    "access-control-allow-methods": "GET, POST, PUT, PATCH, DELETE",
    "access-control-allow-headers": "authorization, content-type",
    "access-control-max-age": "600",
  };
  return { status: 204, headers, body: new Uint8Array() };
}
