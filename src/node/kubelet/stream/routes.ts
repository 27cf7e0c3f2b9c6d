/**
 * Declares the routes of the kubelet API, and who may use each. `server.ts` finds a request's route once, and uses it
 * both to authorize and to serve the request.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { StatusError } from "#lib/base/errors.ts";
import type { MetricFamily } from "#lib/base/exposition.ts";
import { readJsonRequest } from "#lib/http/request.ts";
import { getOwn } from "#lib/base/json.ts";
import type { AgentContext } from "../context.ts";
import type { ImageSharing } from "../image-sharing/sharing.ts";
import { isRunning } from "../plan/runtime-view.ts";
import { counterSummary } from "../stats/counters.ts";
import { agentFamilies, cadvisorFamilies, resourceFamilies } from "../stats/metrics.ts";
import { statsSummary } from "../stats/summary.ts";
import type { SummarySources } from "../stats/summary.ts";
import { trivetNodeOf } from "./authorizer.ts";
import type { Access } from "./authorizer.ts";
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
  /** Takes over connections that request an upgrade to `protocol`. The handler does its own authorization. */
  guest?: { protocol: string; accept(socket: TLSSocket): void } | undefined;
  /** Like `guest`, by protocol, for POST requests that the kubelet has authorized and responded to. */
  streams?: Readonly<Record<string, (socket: Socket) => void>> | undefined;
  images?: Pick<ImageSharing, "sendBlob" | "runCommand"> | undefined;
  whenPodsKnown(): Promise<void>;
}

type Serve = (url: URL, request: IncomingMessage, response: ServerResponse) => Promise<void> | void;

export interface KubeletRoute {
  /** Also matches the paths below it. "" matches every path. */
  path: string;
  /** If set, the route matches only upgrades to this protocol, and only for exactly `path`. */
  protocol?: string;
  methods: readonly string[];
  access: Access;
  /** `enableDebuggingHandlers: false` disables the route. */
  isDebugging?: boolean;
  /** The route waits until the kubelet knows its pods. */
  needsPods?: boolean;
  serve?: Serve;
  upgrade?: (
    url: URL,
    client: { request: IncomingMessage; socket: Socket; head: Buffer },
  ) => Promise<void> | void;
}

const reads = ["GET", "HEAD"];
/** The method selects the verb to authorize, and read access must not allow side effects. */
const writes = ["POST"];
const proxy = ["proxy"];

/** The first matching route applies. The last route matches every request. */
export function kubeletRoutes(context: AgentContext, sources: Sources): KubeletRoute[] {
  return [
    ...componentRoutes(sources),
    ...containerRoutes(context, sources),
    ...nodeRoutes(context, sources),
    { path: "", methods: reads, access: proxy, serve: (_url, _request, response) => sendNotFound(response) },
  ];
}

/** `target` is the request's path and query as sent, and `upgrade` is the protocol of an upgrade request. */
export function resolveRoute(
  routes: readonly KubeletRoute[],
  target: string,
  upgrade: string | undefined,
): [KubeletRoute, URL] {
  const url = URL.parse(target, "https://agent");
  if (url === null) throw new StatusError("BadRequest", "the request target is not a valid URL");
  // The API server relays a user's Upgrade header to a pod's path, which must therefore never select a protocol's route.
  const route = routes.find(({ path, protocol }) =>
    protocol === undefined
      ? `${url.pathname}/`.startsWith(`${path}/`)
      : protocol === upgrade && target === path,
  );
  return [route!, url];
}

function componentRoutes({ guest, streams = {}, calls = {}, images }: Sources): KubeletRoute[] {
  const routes: KubeletRoute[] = [];
  if (guest)
    routes.push({
      path: "/",
      protocol: guest.protocol,
      methods: ["GET", "POST"],
      access: "handler",
      upgrade: (_url, { socket }) => guest.accept(socket as TLSSocket),
    });
  for (const [protocol, accept] of Object.entries(streams))
    routes.push({
      path: "/",
      protocol,
      methods: writes,
      access: proxy,
      upgrade(_url, { socket, head }) {
        socket.write(
          `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${protocol}\r\n\r\n`,
        );
        socket.unshift(head);
        accept(socket);
      },
    });
  for (const [component, call] of Object.entries(calls))
    routes.push({
      path: `/${component}`,
      methods: writes,
      access: proxy,
      serve: async ({ pathname }, request, response) =>
        sendJson(
          response,
          await call(pathname.split("/")[2] ?? "", await readJsonRequest(request, maxCallBytes)),
        ),
    });
  if (images)
    routes.push(
      {
        path: "/images/blobs",
        methods: ["GET"],
        access: "nodes",
        serve: (url, request, response) => images.sendBlob(trivetNodeOf(request)!, url, response),
      },
      {
        path: "/images",
        methods: ["GET", "POST"],
        // The CLI presents this node's certificate.
        access: "this node",
        serve: async ({ pathname }, { method }, response) =>
          sendJson(response, await images.runCommand(`${method} ${pathname}`)),
      },
    );
  return routes;
}

function containerRoutes(context: AgentContext, sources: Sources): KubeletRoute[] {
  const common = { isDebugging: true, needsPods: true };
  const load = () => import("./pod-requests.ts");
  const targetOf = async (url: URL) => (await load()).route(sources, url);
  const session = (path: string): KubeletRoute => ({
    ...common,
    path,
    methods: ["GET", "POST"],
    access: proxy,
    upgrade: async (url, client) =>
      (await import("./sessions.ts")).openSession(context, await targetOf(url), client),
  });
  return [
    ...["/exec", "/attach", "/portForward"].map(session),
    {
      ...common,
      path: "/containerLogs",
      methods: reads,
      access: proxy,
      serve: async (url, _request, response) =>
        (await load()).sendLogs(context, await targetOf(url), response),
    },
    {
      ...common,
      path: "/run",
      methods: writes,
      access: proxy,
      serve: async (url, request, response) =>
        (await load()).runCommand(context, await targetOf(url), request, response),
    },
    {
      ...common,
      path: "/checkpoint",
      methods: writes,
      access: ["checkpoint"],
      serve: async (url, _request, response) =>
        (await load()).checkpoint(context, await targetOf(url), response),
    },
  ];
}

function nodeRoutes(context: AgentContext, sources: Sources): KubeletRoute[] {
  const page =
    (path: string, read: (url: URL) => unknown): Serve =>
    async (url, _request, response) =>
      withoutSlash(url) === path ? sendJson(response, await read(url)) : sendNotFound(response);
  const podList = (items: readonly object[]) => ({ kind: "PodList", apiVersion: "v1", metadata: {}, items });
  return [
    {
      path: "/pods",
      methods: reads,
      access: ["pods", "proxy"],
      needsPods: true,
      serve: page("/pods", () => podList(sources.pods())),
    },
    {
      path: "/runningpods",
      methods: reads,
      access: ["pods", "proxy"],
      isDebugging: true,
      serve: page("/runningpods", () => podList(runningPods(context))),
    },
    {
      path: "/configz",
      methods: reads,
      access: ["configz", "proxy"],
      isDebugging: true,
      serve: page("/configz", async () => ({
        kubeletconfig: await (await import("./configz.ts")).configuration(context, sources),
      })),
    },
    {
      path: "/devices",
      methods: reads,
      access: proxy,
      serve: page("/devices", () => context.hardware.reportDevices()),
    },
    {
      path: "/stats",
      methods: reads,
      access: ["stats"],
      needsPods: true,
      serve: page("/stats/summary", ({ searchParams }) => {
        const isSet = (name: string) => searchParams.get(name) === "true";
        if (isSet("only_counters")) return counterSummary(context, sources);
        return statsSummary(context, sources, isSet("only_cpu_and_memory"));
      }),
    },
    {
      path: "/metrics",
      methods: reads,
      access: ["metrics"],
      async serve(url, _request, response) {
        const families = await metrics(context, sources, withoutSlash(url));
        if (families === undefined) sendNotFound(response);
        else sendMetrics(response, families);
      },
    },
    {
      path: "/healthz",
      methods: reads,
      access: ["healthz", "proxy"],
      serve({ pathname, searchParams }, _request, response) {
        const { status, body } = healthResponse(context, pathname, searchParams);
        sendText(response, status, body);
      },
    },
    {
      path: "/logs",
      methods: reads,
      access: ["log"],
      isDebugging: true,
      serve: (url, request, response) => handleNodeLogs(context, sources, url, request, response),
    },
  ];
}

function withoutSlash({ pathname }: URL): string {
  return pathname.replace(/\/$/, "");
}

function sendNotFound(response: ServerResponse): void {
  sendText(response, 404, "404 page not found\n");
}

async function metrics(
  context: AgentContext,
  sources: Sources,
  path: string,
): Promise<MetricFamily[] | undefined> {
  if (path !== "/metrics") await sources.whenPodsKnown();
  const page = getOwn(sources.pages ?? {}, path)?.();
  if (path === "/metrics") return [...(await agentFamilies(context, sources)), ...(page ?? [])];
  if (path === "/metrics/resource") return resourceFamilies(sources.usage);
  if (path === "/metrics/cadvisor") return cadvisorFamilies(context, sources.usage);
  if (path === "/metrics/slis") return [healthFamily(context)];
  return path === "/metrics/probes" ? context.probes.families() : page;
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
  if (directory === undefined) return sendNotFound(response);
  if (enableSystemLogQuery && url.search !== "") {
    const { isLogQuery, sendLogQuery } = await import("./log-query.ts");
    if (isLogQuery(url)) return sendLogQuery({ directory, ownLog }, url, response);
  }
  const { sendNodeLogs } = await import("./log-browser.ts");
  await sendNodeLogs(directory, request, response);
}
