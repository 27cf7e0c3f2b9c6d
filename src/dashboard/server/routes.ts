/**
 * The dashboard's own endpoints, for features that the Kubernetes API does not have. They are served
 * under /trivet/dashboard/api/.
 *
 * "metrics" and "load" return metric time series. "past" lists earlier versions of objects, and "undo" restores them.
 * "risks" finds workloads that would not survive a node failure. "links" authenticates a link to a proxied port.
 */
import { StatusError } from "#lib/base/errors.ts";
import type { DeclaredRoute, HttpHandler, HttpResponse, RouteAccess, RouteRequest } from "#lib/base/http.ts";
import { createClient } from "#kube/client/client.ts";
import type { WorkerTask, Usage } from "../protocol.ts";
import type { Access } from "./http.ts";
import { dashboardPrefix, parseBodyFields, json, isAllowed } from "./http.ts";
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

type Handler = (request: RouteRequest, query: URLSearchParams) => Promise<HttpResponse>;

/** Anyone can start a sign-in, and each one holds a connection to the issuer. */
const maxConcurrentSignIns = 16;
const hourMs = 3_600_000;

export function createRoutes(services: Services): DeclaredRoute[] {
  const { feed, links, shells } = services;
  return [
    ...oidcRoutes(services),
    ...metricsRoutes(services),
    ...workerRoutes(services),
    {
      ...route("pods", "users", {
        GET: (request, query) => feed.serve(request, query.get("namespace") ?? ""),
      }),
      forwardsImpersonation: true,
    },
    route("links", "users", { POST: async (request) => links.create(request) }),
    route("session", "users", {
      async DELETE(request) {
        shells.closeForUser(request.user);
        links.revoke(request);
        return json({});
      },
    }),
  ];
}

/** `handlers` is keyed by method. */
function route(name: string, access: RouteAccess, handlers: Record<string, Handler>): DeclaredRoute {
  return {
    path: `${dashboardPrefix}/api/${name}`,
    methods: Object.keys(handlers),
    access,
    handler: (request) => handlers[request.method]!(request, new URLSearchParams(request.query)),
  };
}

/** These routes are unauthenticated, because they are used to sign in. */
function oidcRoutes({ issuers }: Services): DeclaredRoute[] {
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
  return [
    route("issuers", "anyone", {
      GET: async () => json(await Promise.all((await issuers()).map(publicSettingsOf))),
    }),
    route("oidc", "anyone", {
      GET: (_, query) => callIssuer(query.get("issuer"), authorizationEndpoint),
      async POST(request) {
        const grant = parseBodyFields(request, {
          issuer: "string",
          code: "string",
          verifier: "string",
          redirect: "string",
        });
        return callIssuer(grant.issuer, (issuer) => exchangeCode(issuer, grant));
      },
    }),
  ];
}

function metricsRoutes({ api, sampler }: Services): DeclaredRoute[] {
  async function authorize({ user }: RouteRequest, access: Access): Promise<void> {
    const client = createClient({ transport: api.handler, userAgent: "trivet-dashboard", user });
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
  return [
    route("metrics", "users", {
      async GET(request, query) {
        const key = query.get("of") ?? "";
        const [type, first = "", second = ""] = key.split("/");
        if (key === "api") await authorize(request, { verb: "get", path: "/trivet/v1/status" });
        else if (type === "node") await authorize(request, { verb: "get", resource: "nodes", name: first });
        else if (type === "pod")
          await authorize(request, { verb: "get", resource: "pods", namespace: first, name: second });
        else throw new StatusError("BadRequest", '"of" must be api, node/NAME or pod/NAMESPACE/NAME');
        return json(sampler.read().seriesOf(key, hourMs));
      },
    }),
    route("load", "users", {
      async GET(request) {
        await authorize(request, { verb: "list", resource: "nodes" });
        return respondWithAll("node/", (ring, key) => ring.seriesOf(key, hourMs / 4));
      },
    }),
    route("usage/nodes", "users", {
      async GET(request) {
        await authorize(request, { verb: "list", resource: "nodes" });
        return respondWithAll("node/", usageOf);
      },
    }),
    route("usage/pods", "users", {
      async GET(request, query) {
        const namespace = query.get("namespace") ?? "";
        await authorize(request, { verb: "list", resource: "pods", namespace });
        return respondWithAll(namespace === "" ? "pod/" : `pod/${namespace}/`, usageOf);
      },
    }),
  ];
}

function usageOf(ring: MetricsRing, key: string): Usage | undefined {
  const { cpu, memory } = ring.latestOf(key);
  return memory === undefined ? undefined : { cpu, memory };
}

function workerRoutes({ worker }: Services): DeclaredRoute[] {
  const run = async ({ user, signal }: RouteRequest, task: WorkerTask) =>
    json(await worker.run(task, user, signal));
  return [
    route("risks", "users", { GET: (request) => run(request, { task: "risks" }) }),
    route("past", "users", {
      GET: (request, query) => run(request, { task: "past", scope: Object.fromEntries(query) }),
    }),
    route("undo", "users", {
      async POST(request) {
        const required = { type: "string", namespace: "string", name: "string" } as const;
        const fields = parseBodyFields(request, required, { revision: "number", planId: "string" });
        return run(request, { task: "undo", request: fields });
      },
    }),
  ];
}
