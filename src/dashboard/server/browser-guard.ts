/**
 * An HTTP filter that protects the API server once browsers hold credentials for it.
 *
 * - Pages proxied from pods share the dashboard's origin, so they are sandboxed into an opaque origin.
 * - Other sites cannot use ambient credentials: a client certificate, a port link's cookie, or `kubectl proxy`.
 * - CORS allows the dashboards of the cluster's other nodes, so that they can fail over to this node.
 *
 * A port link is a dashboard link that opens the port of a pod or Service through the API server proxy.
 */
import { StatusError } from "#lib/base/errors.ts";
import type { HttpFilter, HttpRequest, HttpResponse } from "#lib/base/http.ts";
import { dashboardPrefix, errorResponse } from "./http.ts";
import type { PortLinks } from "./port-links.ts";
import { proxyPrefixOf } from "./port-links.ts";

/**
 * The sandbox omits allow-same-origin. The last flag lets the page's own requests carry the cookie of its port link.
 */
const sandbox =
  "sandbox allow-scripts allow-forms allow-popups allow-modals allow-downloads allow-same-site-none-cookies";

/** `isApiServerOrigin` returns whether an origin is one of the cluster's API servers. */
export function createBrowserGuard(
  isApiServerOrigin: (origin: string) => boolean,
  links: PortLinks,
): HttpFilter {
  return {
    before(request, hasCertificate) {
      const { origin } = request.headers;
      if (origin === undefined) return links.exchangeCookie(request);
      if (isApiServerOrigin(origin))
        return request.method === "OPTIONS" && "access-control-request-method" in request.headers
          ? preflight()
          : links.exchangeCookie(request);
      if (!isForbiddenCrossOrigin(request, origin, hasCertificate, links.find(request) !== undefined))
        return links.exchangeCookie(request);
      return errorResponse(
        new StatusError("Forbidden", "API requests from pod pages and other sites are not allowed"),
      );
    },
    after({ path, headers: { origin, "user-agent": userAgent } }, response) {
      const headers = (response.headers = { ...response.headers });
      if (origin !== undefined && isApiServerOrigin(origin)) {
        headers["access-control-allow-origin"] = origin;
        headers["access-control-allow-credentials"] = "true";
        headers["access-control-expose-headers"] = "warning";
        headers["vary"] = [headers["vary"] ?? [], "Origin"].flat().join(", ");
      }
      // Sandbox responses on every path, because extension API servers and kubelets can also return arbitrary content.
      if (
        path === `${dashboardPrefix}/` ||
        (headers["content-type"] === "application/json" && !isBrowser(userAgent))
      )
        return;
      headers["content-security-policy"] = [headers["content-security-policy"] ?? [], sandbox].flat();
      delete headers["service-worker-allowed"];
      delete headers["clear-site-data"];
    },
  };
}

function isForbiddenCrossOrigin(
  request: HttpRequest,
  origin: string,
  hasCertificate: boolean,
  hasLink: boolean,
): boolean {
  const { method, path, headers } = request;
  if (origin === "null") {
    // A pod's sandboxed page has this origin, but so can a page of any other site. It may write only to a port that the
    // user has opened.
    const isRead = (method === "GET" || method === "HEAD") && !("upgrade" in headers);
    return !hasLink && !(isRead && proxyPrefixOf(path) !== undefined);
  }
  // Non-browser WebSocket clients send an arbitrary origin, and desktop applications use their own schemes.
  if (!isBrowser(headers["user-agent"]) || !/^https?:/.test(origin)) return false;
  const { "x-forwarded-for": forwardedFor, "sec-fetch-site": site } = headers;
  const isProxyLocal = forwardedFor !== undefined && isLoopback(forwardedFor);
  if (!hasCertificate && !hasLink && !isProxyLocal) return false;
  if (site !== undefined) return site !== "same-origin";
  // Chromium omits Sec-Fetch-Site for WebSockets, and a proxy does not forward the host that the browser requested.
  if (forwardedFor === undefined) return origin !== `https://${headers["host"]}`;
  return isProxyLocal && !isLoopback(URL.parse(origin)?.hostname ?? "");
}

function isLoopback(host: string): boolean {
  return /^(localhost|127(\.\d+){3}|::1|\[::1\])$/.test(host);
}

function isBrowser(userAgent = ""): boolean {
  return userAgent.startsWith("Mozilla/");
}

function preflight(): HttpResponse {
  const headers = {
    "access-control-allow-methods": "GET, POST, PUT, PATCH, DELETE",
    "access-control-allow-headers": "authorization, content-type",
    "access-control-max-age": "600",
  };
  return { status: 204, headers, body: new Uint8Array() };
}
