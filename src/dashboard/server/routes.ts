/**
 * The dashboard's own endpoints, for features that the Kubernetes API does not have. They are keyed by "METHOD name"
 * under /trivet/dashboard/api/.
 *
 * "curves" and "load" return metric time series. "past" lists and restores earlier versions of objects. "risks" finds
 * workloads that would not survive a node failure. "links" authenticates a link to a proxied port.
 */
import { StatusError } from "#lib/base/errors.ts";
import type { HttpHandler, HttpRequest, HttpResponse } from "#lib/base/http.ts";
import { createClient } from "#kube/client/client.ts";
import type { WorkerTask, Usage } from "../protocol.ts";
import type { Access } from "./http.ts";
import { parseBodyFields, json, isAllowed, requireUnimpersonatedUser } from "./http.ts";
import type { MetricsRing } from "./metrics-ring.ts";
import type { WorkerProcess } from "./worker-process.ts";
import type { PortLinks } from "./port-links.ts";
import type { PodFeed } from "./pod-feed.ts";
import type { Sampler } from "./sampler.ts";
import type { Upgrade } from "./shell.ts";
import type { ShellSessions } from "./shells.ts";
import type { ConfiguredIssuer } from "./oidc.ts";
import { authorizationEndpoint, publicSettingsOf, exchangeCode } from "./oidc.ts";

export interface Services {
  api: { handler: HttpHandler; upgrade: Upgrade };
  issuers: () => Promise<ConfiguredIssuer[]>;
  sampler: Sampler;
  feed: PodFeed;
  worker: WorkerProcess;
  links: PortLinks;
  shells: ShellSessions;
}

type Route = (request: HttpRequest, query: URLSearchParams) => Promise<HttpResponse>;

/** Anyone can start a sign-in, and each one holds a connection to the issuer. */
const maxConcurrentSignIns = 16;
const hourMs = 3_600_000;

export function createRoutes(services: Services): Map<string, Route> {
  return new Map(
    Object.entries({
      ...oidcRoutes(services),
      ...metricsRoutes(services),
      ...workerRoutes(services),
      "GET pods": (request: HttpRequest, query: URLSearchParams) =>
        services.feed.serve(request, query.get("namespace") ?? ""),
      async "POST links"(request: HttpRequest) {
        requireUnimpersonatedUser(request);
        return services.links.create(request);
      },
      async "DELETE session"(request: HttpRequest) {
        services.shells.closeForUser(requireUnimpersonatedUser(request));
        services.links.revoke(request);
        return json({});
      },
    }),
  );
}

/** These routes are unauthenticated, because they are used to sign in. */
function oidcRoutes({ issuers }: Services): Record<string, Route> {
  let inFlight = 0;
  async function callIssuer(url: string | null, call: (issuer: ConfiguredIssuer) => Promise<string>) {
    const issuer = (await issuers()).find((each) => each.url === url);
    if (issuer === undefined)
      throw new StatusError("NotFound", "the OIDC issuer is not configured in this cluster");
    if (inFlight >= maxConcurrentSignIns)
      throw new StatusError("TooManyRequests", "too many concurrent sign-ins: try again later");
    inFlight += 1;
    return json(await call(issuer).finally(() => (inFlight -= 1)));
  }
  return {
    "GET issuers": async () => json(await Promise.all((await issuers()).map(publicSettingsOf))),
    "GET sign-on": (_, query) => callIssuer(query.get("issuer"), authorizationEndpoint),
    async "POST sign-on"(request) {
      const grant = parseBodyFields(request, {
        issuer: "string",
        code: "string",
        verifier: "string",
        redirect: "string",
      });
      return callIssuer(grant.issuer, (issuer) => exchangeCode(issuer, grant));
    },
  };
}

function metricsRoutes({ api, sampler }: Services): Record<string, Route> {
  async function authorize(request: HttpRequest, access: Access): Promise<void> {
    const client = createClient({
      transport: api.handler,
      userAgent: "trivet-dashboard",
      user: requireUnimpersonatedUser(request),
    });
    if (await isAllowed(client, access)) return;
    const target = "path" in access ? access.path : access.resource;
    throw new StatusError("Forbidden", `these metrics require permission to ${access.verb} ${target}`);
  }
  function respondWithAll(
    prefix: string,
    valueOf: (ring: MetricsRing, key: string) => unknown,
  ): HttpResponse {
    const ring = sampler.read();
    const keys = ring.keys().filter((key) => key.startsWith(prefix));
    return json(Object.fromEntries(keys.map((key) => [key, valueOf(ring, key)])));
  }
  return {
    async "GET curves"(request, query) {
      const key = query.get("of") ?? "";
      const [type, first = "", second = ""] = key.split("/");
      if (key === "api") await authorize(request, { verb: "get", path: "/trivet/v1/status" });
      else if (type === "node") await authorize(request, { verb: "get", resource: "nodes", name: first });
      else if (type === "pod")
        await authorize(request, { verb: "get", resource: "pods", namespace: first, name: second });
      else throw new StatusError("BadRequest", '"of" must be api, node/NAME or pod/NAMESPACE/NAME');
      return json(sampler.read().seriesOf(key, hourMs));
    },
    async "GET load"(request) {
      await authorize(request, { verb: "list", resource: "nodes" });
      return respondWithAll("node/", (ring, key) => ring.seriesOf(key, hourMs / 4));
    },
    async "GET usage/nodes"(request) {
      await authorize(request, { verb: "list", resource: "nodes" });
      return respondWithAll("node/", usageOf);
    },
    async "GET usage/pods"(request, query) {
      const namespace = query.get("namespace") ?? "";
      await authorize(request, { verb: "list", resource: "pods", namespace });
      return respondWithAll(namespace === "" ? "pod/" : `pod/${namespace}/`, usageOf);
    },
  };
}

function usageOf(ring: MetricsRing, key: string): Usage | undefined {
  const { cpu, memory } = ring.latestOf(key);
  return memory === undefined ? undefined : { cpu, memory };
}

function workerRoutes({ worker }: Services): Record<string, Route> {
  const run = async (request: HttpRequest, task: WorkerTask) =>
    json(await worker.run(task, requireUnimpersonatedUser(request), request.signal));
  return {
    "GET past": (request, query) => run(request, { task: "past", scope: Object.fromEntries(query) }),
    "GET risks": (request) => run(request, { task: "risks" }),
    async "POST past"(request) {
      const shape = { type: "string", namespace: "string", name: "string", revision: "number" } as const;
      const { revision, ...object } = parseBodyFields(request, shape);
      return run(request, { task: "bring-back", object, revision });
    },
  };
}
