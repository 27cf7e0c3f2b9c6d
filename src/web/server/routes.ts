/** What the page needs and the Kubernetes API lacks, by "METHOD name" below /trivet/dashboard/api/. */
import { StatusError } from "#base/errors.ts";
import type { HttpHandler, HttpRequest, HttpResponse, HttpUser } from "#base/http.ts";
import { createClient } from "#client/client.ts";
import type { Errand } from "../protocol.ts";
import type { Access } from "./answers.ts";
import { fieldsOf, json, may } from "./answers.ts";
import type { CurveRing } from "./curve-ring.ts";
import type { Errands } from "./errands.ts";
import type { Links } from "./links.ts";
import type { Upgrade } from "./shell.ts";
import { openShell } from "./shell.ts";
import type { Shells } from "./shells.ts";
import type { ConfiguredIssuer } from "./sign-on.ts";
import { authorizationEndpoint, redeem } from "./sign-on.ts";

export interface Services {
  api: { handler: HttpHandler; upgrade: Upgrade };
  issuers: () => Promise<ConfiguredIssuer[]>;
  ring: CurveRing;
  errands: Errands;
  links: Links;
  shells: Shells;
}

type Route = (request: HttpRequest, query: URLSearchParams) => Promise<HttpResponse>;

/** Below the time after which proxies give a silent request up. */
const outputWaitMs = 25_000;
/** Of all nodes at once, a quarter of an hour. */
const sparkPoints = 30;

export function routesOf(services: Services): Map<string, Route> {
  return new Map(
    Object.entries({
      ...signOnRoutes(services),
      ...curveRoutes(services),
      ...shellRoutes(services),
      ...errandRoutes(services),
      async "POST links"(request: HttpRequest) {
        userOf(request);
        return services.links.create(request);
      },
      async "DELETE session"(request: HttpRequest) {
        services.shells.end(userOf(request));
        services.links.end(request);
        return json({});
      },
    }),
  );
}

/** For anyone: they come before a sign-in. */
function signOnRoutes({ issuers }: Services): Record<string, Route> {
  async function issuerAt(url: string | null): Promise<ConfiguredIssuer> {
    const issuer = (await issuers()).find((each) => each.url === url);
    if (issuer === undefined) throw new StatusError("NotFound", "the cluster does not know that issuer");
    return issuer;
  }
  return {
    "GET issuers": async () =>
      json((await issuers()).map(({ url, clientId, scope }) => ({ url, clientId, scope }))),
    "GET sign-on": async (_, query) => json(await authorizationEndpoint(await issuerAt(query.get("issuer")))),
    async "POST sign-on"(request) {
      const grant = fieldsOf(request, {
        issuer: "string",
        code: "string",
        verifier: "string",
        redirect: "string",
      });
      return json(await redeem(await issuerAt(grant.issuer), grant));
    },
  };
}

function curveRoutes({ api, ring }: Services): Record<string, Route> {
  async function demand(request: HttpRequest, access: Access): Promise<void> {
    const client = createClient({
      transport: api.handler,
      userAgent: "trivet-dashboard",
      user: userOf(request),
    });
    if (await may(client, access)) return;
    const what = "path" in access ? access.path : access.resource;
    throw new StatusError("Forbidden", `these curves are for those who may ${access.verb} ${what}`);
  }
  return {
    async "GET curves"(request, query) {
      const key = query.get("of") ?? "";
      const [type, first = "", second = ""] = key.split("/");
      if (key === "api") await demand(request, { verb: "get", path: "/trivet/v1/status" });
      else if (type === "node") await demand(request, { verb: "get", resource: "nodes", name: first });
      else if (type === "pod")
        await demand(request, { verb: "get", resource: "pods", namespace: first, name: second });
      else throw new StatusError("BadRequest", "there are curves of api, node/NAME and pod/NAMESPACE/NAME");
      return json(ring.curvesOf(key));
    },
    async "GET load"(request) {
      await demand(request, { verb: "list", resource: "nodes" });
      const keys = ring.keys().filter((key) => key.startsWith("node/"));
      return json(
        Object.fromEntries(keys.map((key) => [key.slice("node/".length), ring.curvesOf(key, sparkPoints)])),
      );
    },
  };
}

function shellRoutes({ api, shells }: Services): Record<string, Route> {
  const shellOf = (request: HttpRequest, query: URLSearchParams) =>
    shells.use(userOf(request), query.get("id") ?? "");
  return {
    async "POST shells"(request) {
      const user = userOf(request);
      const wanted = fieldsOf(request, {
        namespace: "string",
        pod: "string",
        container: "string",
        attach: "boolean",
      });
      return json(await shells.add(user, () => openShell(api.upgrade, user, wanted)));
    },
    async "GET shell"(request, query) {
      const signal = AbortSignal.any([request.signal, AbortSignal.timeout(outputWaitMs)]);
      return json(await shellOf(request, query).read(Number(query.get("offset")) || 0, signal));
    },
    async "POST shell"(request, query) {
      shellOf(request, query).write(Buffer.from(fieldsOf(request, { input: "string" }).input));
      return json({});
    },
    async "PUT shell"(request, query) {
      const { columns, rows } = fieldsOf(request, { columns: "number", rows: "number" });
      if (![columns, rows].every((each) => Number.isInteger(each) && each > 0 && each < 1 << 16))
        throw new StatusError("BadRequest", "a terminal has 1 to 65535 columns and rows");
      shellOf(request, query).resize(columns, rows);
      return json({});
    },
    async "DELETE shell"(request, query) {
      shells.end(userOf(request), query.get("id") ?? "");
      return json({});
    },
  };
}

function errandRoutes({ errands }: Services): Record<string, Route> {
  const run = async (request: HttpRequest, errand: Errand) =>
    json(await errands.run(errand, userOf(request), request.signal));
  return {
    "GET past": (request, query) => run(request, { task: "past", scope: Object.fromEntries(query) }),
    "GET risks": (request) => run(request, { task: "risks" }),
    async "POST past"(request) {
      const shape = { type: "string", namespace: "string", name: "string", revision: "number" } as const;
      const { revision, ...object } = fieldsOf(request, shape);
      return run(request, { task: "bring-back", object, revision });
    },
  };
}

function userOf({ user, headers }: HttpRequest): HttpUser {
  if (user === undefined || user.groups.includes("system:unauthenticated"))
    throw new StatusError("Unauthorized", "Unauthorized");
  // These routes would act as the real user, with more rights than were asked for.
  if ("impersonate-user" in headers)
    throw new StatusError("Forbidden", "curves, shells and history are not available under impersonation");
  return user;
}
