/** Connects a node to the API servers of other nodes, using the kubelet's client certificate. */
import { httpsTransport } from "#kube/client/https-transport.ts";
import type { HttpsTransport, HttpsTransportOptions } from "#kube/client/https-transport.ts";
import { refuseOldServer } from "#kube/client/server-release.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import type { TlsCredentials } from "#lib/tls/credentials.ts";

/** `credentials` is called for each new connection. */
export function nodeTransport(
  options: Pick<HttpsTransportOptions, "endpoints" | "machines">,
  credentials: () => TlsCredentials,
): HttpsTransport {
  return httpsTransport({
    ...options,
    // Every node may read this object, and only a server that can reach a quorum returns it.
    probePath: "/api/v1/namespaces/default/services/kubernetes",
    admit: (server, signal) => refuseOldServer("the API server", server, signal),
    credentials,
    serverName: "kubernetes",
  });
}

/** Calls `onRejected` for each request that is refused or gets no response. Outdated keys cause both. */
export function detectRejection(api: HttpHandler, onRejected: () => void): HttpHandler {
  return async (request) => {
    try {
      const response = await api(request);
      // The server takes a client with an expired or untrusted certificate for the anonymous user.
      if (response.status === 401 || response.status === 403) onRejected();
      return response;
    } catch (error) {
      if (!request.signal.aborted) onRejected();
      throw error;
    }
  };
}
