/** Routes authorized kubelet API requests to their handlers. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { StatusError } from "#lib/base/errors.ts";
import type { MetricFamily } from "#lib/base/exposition.ts";
import { readJsonRequest } from "#lib/http/request.ts";
import { getOwn } from "#lib/base/json.ts";
import type { AgentContext } from "../context.ts";
import { isRunning } from "../plan/runtime-view.ts";
import { counterSummary } from "../stats/counters.ts";
import { agentFamilies, cadvisorFamilies, resourceFamilies } from "../stats/metrics.ts";
import { statsSummary } from "../stats/summary.ts";
import type { SummarySources } from "../stats/summary.ts";
import { healthFamily, healthResponse } from "./health.ts";
import { sendText, sendJson, sendMetrics } from "./responses.ts";

/** Handles the control plane's calls to another component on the node: POST /COMPONENT/CALL, with JSON bodies. */
type CallHandler = (call: string, request: unknown) => Promise<unknown>;

const maxCallBytes = 65_536;

export interface Sources extends SummarySources {
  /** Metrics of the node's other components, by path. Those for "/metrics" are appended to the kubelet's metrics. */
  pages?: Readonly<Record<string, () => MetricFamily[]>> | undefined;
  /** The source for a query of the kubelet's log: the systemd unit, or else the file. */
  ownLog?: { unit: string | undefined; path: string } | undefined;
  /** The call handlers of other components, by the first path segment. */
  calls?: Readonly<Record<string, CallHandler>> | undefined;
}

const sessionPaths = ["exec", "attach", "portForward"];
/** These paths require POST. Authorization is based on the method, and read access must not allow side effects. */
const actionPaths = ["run", "checkpoint"];
const debugPaths = [...sessionPaths, ...actionPaths, "containerLogs", "logs", "runningpods", "configz"];

export async function handle(
  context: AgentContext,
  sources: Sources,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const url = new URL(request.url ?? "/", "https://agent");
  const [, first = "", second = ""] = url.pathname.split("/");
  const callHandler = getOwn(sources.calls, first);
  if (debugPaths.includes(first)) requireDebugging(context);
  if (sessionPaths.includes(first)) throw new StatusError("BadRequest", "Upgrade request required");
  const methods = actionPaths.includes(first) || callHandler ? ["POST"] : ["GET", "HEAD"];
  if (!methods.includes(request.method ?? ""))
    sendText(response.setHeader("allow", methods.join(", ")), 405, "405: Method Not Allowed");
  else if (callHandler)
    sendJson(response, await callHandler(second, await readJsonRequest(request, maxCallBytes)));
  else if (first === "containerLogs" || actionPaths.includes(first)) {
    const { checkpoint, route, runCommand, sendLogs } = await import("./pod-requests.ts");
    if (first === "containerLogs") await sendLogs(context, route(sources, url), response);
    else if (first === "run") await runCommand(context, route(sources, url), request, response);
    else await checkpoint(context, route(sources, url), response);
  } else if (first === "logs") await handleNodeLogs(context, sources, url, request, response);
  else if (first === "healthz") {
    const { status, body } = healthResponse(context, url.pathname, url.searchParams);
    sendText(response, status, body);
  } else {
    const path = url.pathname.replace(/\/$/, "");
    const found = await (first === "metrics"
      ? metrics(context, sources, path)
      : jsonEndpoint(context, sources, url));
    if (found === undefined) sendText(response, 404, "404 page not found\n");
    else if (Array.isArray(found)) sendMetrics(response, found);
    else sendJson(response, found);
  }
}

export function requireDebugging({ settings }: AgentContext): void {
  if (!settings.current.enableDebuggingHandlers)
    throw new StatusError("MethodNotAllowed", "Debug endpoints are disabled.");
}

async function metrics(
  context: AgentContext,
  sources: Sources,
  path: string,
): Promise<MetricFamily[] | undefined> {
  const page = getOwn(sources.pages ?? {}, path)?.();
  if (path === "/metrics") return [...(await agentFamilies(context, sources)), ...(page ?? [])];
  if (path === "/metrics/resource") return resourceFamilies(sources.usage);
  if (path === "/metrics/cadvisor") return cadvisorFamilies(context, sources.usage);
  if (path === "/metrics/slis") return [healthFamily(context)];
  return path === "/metrics/probes" ? context.probes.families() : page;
}

async function jsonEndpoint(context: AgentContext, sources: Sources, url: URL): Promise<unknown> {
  const podList = (items: readonly object[]) => ({ kind: "PodList", apiVersion: "v1", metadata: {}, items });
  switch (url.pathname.replace(/\/$/, "")) {
    case "/pods":
      return podList(sources.pods());
    case "/runningpods":
      return podList(runningPods(context));
    case "/configz":
      return { kubeletconfig: (await import("./configz.ts")).configuration(context, sources) };
    case "/stats/summary": {
      const isSet = (name: string) => url.searchParams.get(name) === "true";
      if (isSet("only_counters")) return counterSummary(context, sources);
      return statsSummary(context, sources, isSet("only_cpu_and_memory"));
    }
    default:
      return undefined;
  }
}

/** Lists the pods that the runtime is running, regardless of their state in the API. */
function runningPods({ cache }: AgentContext): object[] {
  return cache
    .all()
    .filter(({ sandboxes, containers }) => containers.some(isRunning) || sandboxes.some(({ ready }) => ready))
    .map(({ name, namespace, uid, containers }) => ({
      metadata: { name, namespace, uid },
      spec: {
        containers: containers.filter(isRunning).map((each) => ({ name: each.name, image: each.image })),
      },
      status: {},
    }));
}

async function handleNodeLogs(
  { paths, settings }: AgentContext,
  { ownLog }: Sources,
  url: URL,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { enableSystemLogHandler, enableSystemLogQuery } = settings.current;
  const directory = paths.sharedLogs?.root;
  if (!enableSystemLogHandler) return sendText(response, 405, "logs endpoint is disabled.\n");
  if (directory === undefined) return sendText(response, 404, "404 page not found\n");
  if (enableSystemLogQuery && url.search !== "") {
    const { isLogQuery, sendLogQuery } = await import("./log-query.ts");
    if (isLogQuery(url)) return sendLogQuery({ directory, ownLog }, url, response);
  }
  const { sendNodeLogs } = await import("./log-browser.ts");
  await sendNodeLogs(directory, request, response);
}
