/**
 * The agent's listener (port 10250): logs, exec, attach, port-forward, run, and what the node says about
 * itself. Knows HTTP; the sessions themselves are in the files beside it.
 */
import { createServer } from "node:https";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { strongTls } from "#base/tls.ts";
import { StatusError } from "#base/errors.ts";
import { exposition } from "#base/exposition.ts";
import type { Family } from "#base/exposition.ts";
import { announcesBody, HeadMemory, Http1Heads, maxHeadBytes } from "#base/request-heads.ts";
import { hangUp } from "#base/sockets.ts";
import type { AgentContext } from "../context.ts";
import { errorText } from "../cri/runtime-client.ts";
import type { ImageSharing } from "../image-sharing/sharing.ts";
import { containerLogPath } from "../paths.ts";
import { agentFamilies, cadvisorFamilies, resourceFamilies } from "../stats/metrics.ts";
import { statsSummary } from "../stats/summary.ts";
import { UsageReader } from "../stats/usage.ts";
import type { NodeView } from "../stats/usage.ts";
import { AgentAuthorizer } from "./authorizer.ts";
import { sendNodeLogs } from "./log-browser.ts";
import { readLog } from "./logs.ts";
import { logInstance, runningInstance } from "./log-source.ts";
import { openSession } from "./sessions.ts";
import type { Route } from "./sessions.ts";

export interface ServingOptions {
  port: number;
  /** Default: all addresses. */
  host?: string;
  cert: string | Buffer;
  key: string | Buffer;
  /** Certificates of those who may sign clients. */
  clientCa: string | Buffer;
  /** Takes the connections that ask to switch to its protocol, and decides itself who may. */
  guest?: { protocol: string; accept(socket: TLSSocket): void };
  /** Metrics of the node's other parts, by their paths. Those of "/metrics" follow the agent's own. */
  pages?: Readonly<Record<string, () => Family[]>>;
}

export interface AgentServer {
  readonly port: number;
  /** For connections that are made from now on. */
  setCertificate(cert: string, key: string): void;
  close(): Promise<void>;
}

const aboutPods = /^\/(?:containerLogs|exec|attach|portForward|run|pods|stats|metrics\/\w+)\b/;

export async function startAgentServer(
  context: AgentContext,
  options: ServingOptions,
  node: NodeView & { whenPodsKnown(): Promise<void>; images?: Pick<ImageSharing, "handle"> | undefined },
): Promise<AgentServer> {
  const { cert, key, clientCa: ca } = options;
  const server = createServer({
    cert,
    key,
    ca,
    requestCert: true,
    rejectUnauthorized: false,
    ...strongTls,
    maxHeaderSize: maxHeadBytes,
    shouldUpgradeCallback: ({ headers }) => !announcesBody(headers),
  });
  const authorizer = new AgentAuthorizer(context.client, context.clock, node.nodeName);
  const usage = new UsageReader(context, node);
  const admit = async (request: IncomingMessage): Promise<void> => {
    await authorizer.check(request);
    if (aboutPods.test(request.url ?? "")) await node.whenPodsKnown();
  };
  const sockets = new Map<Socket, Http1Heads>();
  const headMemory = new HeadMemory();
  server.on("secureConnection", (socket) => {
    sockets.set(socket, new Http1Heads(socket, headMemory));
    socket.on("close", () => sockets.delete(socket));
  });
  server.on("request", (request, response) => {
    sockets.get(request.socket)?.onRequest(request, response);
    // No role gives a right to images: they are for nodes, which have none here otherwise.
    const answered =
      node.images && request.url?.startsWith("/images/")
        ? node.images.handle(request, response)
        : admit(request).then(() => handle(context, usage, node, options.pages, request, response));
    answered.catch((error: unknown) => {
      context.logger.debug("a request to the agent failed", { path: request.url, error: errorText(error) });
      if (response.headersSent) response.destroy();
      else refuse(response, error);
    });
  });
  server.on("upgrade", (request, socket: Socket, head) => {
    sockets.get(socket)?.onUpgrade();
    socket.on("error", () => socket.destroy());
    const { guest } = options;
    if (guest && request.headers.upgrade === guest.protocol) return guest.accept(socket as TLSSocket);
    const upgraded = admit(request).then(() =>
      openSession(context, route(node, new URL(request.url ?? "/", "https://agent")), {
        request,
        socket,
        head,
      }),
    );
    upgraded.catch((error: unknown) => {
      const code = error instanceof StatusError ? error.code : 500;
      const text = `${errorText(error)}\n`;
      socket.write(
        `HTTP/1.1 ${code} Error\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: ${Buffer.byteLength(text)}\r\nConnection: close\r\n\r\n${text}`,
      );
      hangUp(socket);
    });
  });
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject);
    server.listen(options.port, options.host, () => {
      server.off("error", reject);
      resolve();
    });
  });
  return {
    port: (server.address() as AddressInfo).port,
    setCertificate: (renewed, itsKey) =>
      server.setSecureContext({ ...strongTls, cert: renewed, key: itsKey, ca }),
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        for (const socket of sockets.keys()) socket.destroy();
      }),
  };
}

async function handle(
  context: AgentContext,
  usage: UsageReader,
  node: NodeView,
  pages: ServingOptions["pages"],
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const url = new URL(request.url ?? "/", "https://agent");
  const [, verb] = url.pathname.split("/");
  const page = pages?.[url.pathname];
  if (url.pathname === "/healthz") answer(response, 200, "ok");
  else if (url.pathname === "/configz") answerJson(response, { kubeletconfig: configuration(context) });
  else if (url.pathname === "/pods")
    answerJson(response, { kind: "PodList", apiVersion: "v1", metadata: {}, items: node.pods() });
  else if (url.pathname === "/stats/summary")
    answerJson(response, await statsSummary(context, node.nodeName, usage));
  else if (url.pathname === "/metrics")
    answerMetrics(response, [...(await agentFamilies(context, node)), ...(page?.() ?? [])]);
  else if (page !== undefined) answerMetrics(response, page());
  else if (url.pathname === "/metrics/resource") answerMetrics(response, await resourceFamilies(usage));
  else if (url.pathname === "/metrics/cadvisor")
    answerMetrics(response, await cadvisorFamilies(context, usage));
  else if (url.pathname === "/metrics/probes") answerMetrics(response, context.probes.families());
  else if (verb === "containerLogs") await sendLogs(context, route(node, url), response);
  else if (verb === "logs" && context.paths.sharedLogs)
    await sendNodeLogs(context.paths.sharedLogs.root, request, response);
  else if (verb === "run") await runCommand(context, route(node, url), response);
  else if (["exec", "attach", "portForward"].includes(verb ?? ""))
    throw new StatusError("BadRequest", "Upgrade request required");
  else answer(response, 404, "404 page not found\n");
}

/** The fields of a KubeletConfiguration that programs in the cluster look for. */
function configuration({ clusterDns, paths }: AgentContext): object {
  return {
    apiVersion: "kubelet.config.k8s.io/v1beta1",
    kind: "KubeletConfiguration",
    authentication: { anonymous: { enabled: false }, webhook: { enabled: true } },
    authorization: { mode: "Webhook" },
    readOnlyPort: 0,
    cgroupDriver: "cgroupfs",
    cgroupsPerQOS: true,
    clusterDNS: clusterDns.servers,
    clusterDomain: clusterDns.domain,
    podLogsDir: paths.sharedLogs?.pods ?? paths.logDir,
  };
}

function route(node: NodeView, url: URL): Route {
  const [verb = "", namespace, name, ...rest] = url.pathname.split("/").slice(1).map(decodeURIComponent);
  const pod = node
    .pods()
    .find((each) => each.metadata.namespace === namespace && each.metadata.name === name);
  if (!pod) throw new StatusError("NotFound", `pod ${JSON.stringify(name)} not found`);
  // Either /verb/namespace/pod/container or /verb/namespace/pod/uid/container.
  return { verb, pod, container: rest.at(-1) ?? "", query: url.searchParams };
}

async function sendLogs(
  context: AgentContext,
  { pod, container, query }: Route,
  response: ServerResponse,
): Promise<void> {
  const uid = pod.metadata.uid ?? "";
  const instance = logInstance(context.cache.view(uid), pod, container, query.get("previous") === "true");
  const abort = new AbortController();
  response.on("close", () => abort.abort());
  const path = `${context.paths.podLogsOf(pod)}/${containerLogPath(container, instance.restartCount)}`;
  const isRunning = () =>
    context.cache.view(uid).containers.some((each) => each.id === instance.id && each.phase === "running");
  const log = readLog({
    path,
    follow: query.get("follow") === "true",
    timestamps: query.get("timestamps") === "true",
    sinceMs: sinceMs(query, context.clock.nowMs()),
    tailLines: integer(query, "tailLines"),
    limitBytes: integer(query, "limitBytes"),
    running: isRunning,
    signal: abort.signal,
  });
  let started = false;
  const begin = () => {
    if (started) return;
    started = true;
    response.writeHead(200, { "content-type": "text/plain" });
    response.flushHeaders();
  };
  if (query.get("follow") === "true") begin();
  try {
    for await (const chunk of log) {
      begin();
      if (!response.write(chunk) && !abort.signal.aborted)
        await new Promise<void>((resolve) => {
          response.once("drain", resolve);
          abort.signal.addEventListener("abort", () => resolve(), { once: true });
        });
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT" || started) throw error;
    throw new StatusError(
      "NotFound",
      `failed to try resolving symlinks in path ${JSON.stringify(path)}: no such file or directory`,
    );
  }
  begin();
  response.end();
}

function sinceMs(query: URLSearchParams, nowMs: number): number | undefined {
  const seconds = integer(query, "sinceSeconds");
  if (seconds !== undefined) return nowMs - seconds * 1000;
  const time = query.get("sinceTime");
  return time ? Date.parse(time) : undefined;
}

function integer(query: URLSearchParams, name: string): number | undefined {
  const text = query.get(name);
  if (text === null || text === "") return undefined;
  const value = Number(text);
  if (!Number.isInteger(value) || value < 0) throw new StatusError("BadRequest", `invalid ${name}: ${text}`);
  return value;
}

async function runCommand(context: AgentContext, route: Route, response: ServerResponse): Promise<void> {
  const { id } = runningInstance(context.cache.view(route.pod.metadata.uid ?? ""), route.container);
  const command = (route.query.get("cmd") ?? "").split(" ");
  const { stdout, stderr, exitCode } = await context.runtime.execSync(id, command, 0);
  const output = Buffer.concat([stdout, stderr]);
  if (exitCode === 0) answer(response, 200, output);
  else
    answer(
      response,
      500,
      `command '${command.join(" ")}' exited with ${exitCode}: ${output.toString("utf8")}\n`,
    );
}

/** As a Status, which the API server hands on to the client as it is. */
function refuse(response: ServerResponse, error: unknown): void {
  const status = error instanceof StatusError ? error : new StatusError("InternalError", errorText(error));
  response.writeHead(status.code, { "content-type": "application/json" });
  response.end(JSON.stringify(status.toStatus()));
}

function answer(response: ServerResponse, status: number, body: string | Uint8Array): void {
  response.writeHead(status, { "content-type": "text/plain; charset=utf-8" });
  response.end(body);
}

function answerMetrics(response: ServerResponse, families: Family[]): void {
  response.writeHead(200, { "content-type": "text/plain; version=0.0.4; charset=utf-8" });
  response.end(exposition(families));
}

function answerJson(response: ServerResponse, body: unknown): void {
  response.writeHead(200, { "content-type": "application/json" });
  response.end(JSON.stringify(body));
}
