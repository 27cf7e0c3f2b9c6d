/**
 * Upgraded connections: authenticated and authorized as any request, then joined to the agent of the
 * pod's node or to an aggregated API server; or a watch or a log is sent over them.
 * A refusal is answered as HTTP on the same socket.
 */
import { StatusError } from "#base/errors.ts";
import type { HttpRequest } from "#base/http.ts";
import type { Aggregator } from "../aggregation/aggregator.ts";
import type { ApiCore } from "../api-core.ts";
import type { Peer } from "#auth/authenticate.ts";
import { ByteStream } from "../rest/byte-stream.ts";
import type { Dispatcher } from "../dispatcher.ts";
import { parseRequestInfo } from "#auth/request-info.ts";
import { internalError } from "#base/status.ts";
import { admitConnection } from "../subresources/admit.ts";
import { checkSessionMethod, sessionTarget } from "../subresources/node-agent.ts";
import type { AgentProxy } from "../subresources/node-agent.ts";
import { joinProxied } from "../subresources/proxies.ts";
import { refusal } from "./exchange.ts";
import { answerLast } from "./last-answer.ts";
import type { UpgradingClient } from "./relay.ts";
import { sendBytes, sendEvents } from "./web-sockets.ts";

export async function serveUpgrade(
  options: { core: ApiCore; dispatcher: Dispatcher; agents: AgentProxy; aggregator: Aggregator },
  request: HttpRequest,
  peer: Peer,
  client: UpgradingClient,
): Promise<void> {
  const { core, dispatcher, agents, aggregator } = options;
  try {
    const remote = aggregator.serving(request.path);
    if (remote === undefined && isWatchOrLog(request)) {
      const answer = await dispatcher.handle(request, peer);
      if (answer.body instanceof ByteStream) await sendEvents(answer.body, request, client);
      else if (answer.status === 200) await sendBytes(answer.body, request, client);
      else await answerLast(client.socket, answer);
      return;
    }
    const admitted = await dispatcher.admitRequest(request, peer);
    if (remote !== undefined) {
      await aggregator.join(remote, admitted, client);
      return;
    }
    checkSessionMethod(request.method);
    const { info } = admitted;
    await admitConnection(core, admitted);
    if (info.subresource === "proxy") {
      await joinProxied(agents, core, admitted, client);
      return;
    }
    const { nodeName, target } = await sessionTarget(core, admitted, info.resource, info.subresource);
    await agents.join(core, nodeName, request, target, client);
  } catch (error) {
    const status = error instanceof StatusError ? error : internalError(error);
    await answerLast(client.socket, refusal(status));
  }
}

function isWatchOrLog({ method, path, query, headers }: HttpRequest): boolean {
  if (headers["upgrade"]?.toLowerCase() !== "websocket") return false;
  const { verb, resource, subresource } = parseRequestInfo(method, path, new URLSearchParams(query));
  return verb === "watch" || (resource === "pods" && subresource === "log");
}
