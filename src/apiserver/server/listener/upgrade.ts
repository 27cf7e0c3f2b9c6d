/**
 * Serves upgrade requests. After the usual authentication and authorization, the connection is proxied to a kubelet, a
 * proxy target or an aggregated API server, or it carries a watch or a log over WebSocket. Errors are written to the
 * socket as HTTP responses.
 */
import { auditIdOf } from "#apiserver/audit/event.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpRequest } from "#lib/base/http.ts";
import type { Aggregator } from "../aggregation/aggregator.ts";
import type { ApiCore, ApiRequest } from "../api-core.ts";
import type { Peer } from "#apiserver/auth/authenticate.ts";
import { ByteStream } from "../rest/byte-stream.ts";
import type { Dispatcher } from "../dispatcher.ts";
import { parseRequestInfo } from "#apiserver/auth/request-info.ts";
import { internalError } from "#lib/base/status.ts";
import { admitConnection } from "../subresources/admit.ts";
import { checkSessionMethod, sessionTarget } from "../subresources/node-agent.ts";
import type { AgentProxy } from "../subresources/node-agent.ts";
import { relayProxyUpgrade } from "../subresources/proxies.ts";
import { statusResponse } from "./exchange.ts";
import { respondAndClose } from "./raw-response.ts";
import type { UpgradingClient } from "./relay.ts";

export async function serveUpgrade(
  options: { core: ApiCore; dispatcher: Dispatcher; agents: AgentProxy; aggregator: Aggregator },
  request: HttpRequest,
  peer: Peer,
  connection: UpgradingClient,
): Promise<void> {
  const { core, dispatcher, agents, aggregator } = options;
  const query = new URLSearchParams(request.query);
  const info = parseRequestInfo(request.method, request.path, query);
  const incoming: Omit<ApiRequest, "user"> = { http: request, query, info, warnings: [] };
  const closed = new Promise((resolve) => connection.socket.once("close", resolve));
  const client = {
    ...connection,
    onResponse: (status: number) => void incoming.audit?.respond(status, closed),
  };
  try {
    const remote = aggregator.findByPath(request.path);
    if (remote === undefined && isWatchOrLog(incoming)) {
      const { sendBytes, sendEvents } = await import("./web-sockets.ts");
      const response = await dispatcher.handle(request, peer);
      if (response.body instanceof ByteStream) sendEvents(response.body, request, client);
      else if (response.status === 200) sendBytes(response.body, request, client);
      else await respondAndClose(client.socket, response);
      return;
    }
    const authorized = await dispatcher.authorizeUpgrade(incoming, peer);
    if (remote !== undefined) {
      await aggregator.relayUpgrade(remote, authorized, client);
      return;
    }
    checkSessionMethod(request.method);
    await admitConnection(core, authorized);
    if (info.subresource === "proxy") {
      await relayProxyUpgrade(agents, core, authorized, client);
      return;
    }
    const { nodeName, target } = await sessionTarget(core, authorized, info.resource, info.subresource);
    await agents.relayUpgrade(core, nodeName, request, target, client);
  } catch (error) {
    const status = error instanceof StatusError ? error : internalError(error);
    incoming.audit?.recordError(status);
    client.onResponse(status.code);
    const response = statusResponse(status);
    response.headers["audit-id"] = incoming.audit?.id ?? auditIdOf(request);
    await respondAndClose(client.socket, response);
  }
}

function isWatchOrLog({ http, info }: Omit<ApiRequest, "user">): boolean {
  if (http.headers["upgrade"]?.toLowerCase() !== "websocket") return false;
  const { verb, resource, subresource } = info;
  return verb === "watch" || (resource === "pods" && subresource === "log");
}
