/**
 * Handles a request: authenticates and authorizes it, routes it to a handler, and encodes the response. Network and
 * in-process requests take the same path.
 */
import { Readable } from "node:stream";
import { createGzip, gzip } from "node:zlib";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpRequest, HttpResponse, HttpRoute, HttpUser } from "#lib/base/http.ts";
import { connectionGuard } from "#lib/tls/connection-guard.ts";
import { AuditError } from "#apiserver/audit/auditor.ts";
import type { Auditor } from "#apiserver/audit/auditor.ts";
import type { Aggregator } from "./aggregation/aggregator.ts";
import type { ApiCore, ApiRequest, ResourceRequest } from "./api-core.ts";
import { auditIdOf } from "#apiserver/audit/event.ts";
import { auditResponseObject, auditResponse } from "./audit-events.ts";
import { attributesOf, AuthorizationError, forbidden } from "#apiserver/auth/authorizer.ts";
import { anonymousUser } from "#apiserver/auth/authenticate.ts";
import type { Authenticator, Peer } from "#apiserver/auth/authenticate.ts";
import { parseImpersonationHeaders } from "#apiserver/auth/impersonation-headers.ts";
import type { Impersonator } from "#apiserver/auth/impersonation.ts";
import { ByteStream } from "./rest/byte-stream.ts";
import { isHealthPath } from "./discovery/health.ts";
import { notFoundPage } from "./discovery/pages.ts";
import type { DiscoveryPages } from "./discovery/pages.ts";
import type { FlowControlFilter } from "./flow/filter.ts";
import type { Resource } from "#apiserver/registry/registry.ts";
import { parseRequestInfo } from "#apiserver/auth/request-info.ts";
import type { RequestInfo } from "#apiserver/auth/request-info.ts";
import { negotiateRepresentation } from "./representation.ts";
import { withRequestTimeout, requestedTimeoutMs } from "./request-timeout.ts";
import { deleteCollection, deleteObject } from "./rest/delete.ts";
import { extensionHandler } from "./rest/extension.ts";
import { patchFormat, patchObject } from "./rest/patch.ts";
import { getObject, listObjects } from "./rest/read.ts";
import { watchObjects } from "./rest/watch.ts";
import { createObject } from "./rest/create.ts";
import { updateObject } from "./rest/update.ts";
import {
  badRequest,
  internalError,
  methodNotAllowedOnPath,
  methodNotSupported,
  noSuchResource,
  notFoundError,
} from "#lib/base/status.ts";
import type { SpecialHandler, SpecialHandlers } from "./subresources/special.ts";
import { encodeResult, encodeResponse, wantsCompactResponse } from "#apiserver/codec/encode.ts";
import { StreamedList } from "#apiserver/codec/list-body.ts";
import { negotiateForError } from "#apiserver/codec/negotiate.ts";
import { warningHeaders } from "#apiserver/codec/warnings.ts";
import { timestamp } from "#apiserver/registry/generated.ts";
import { toServedResult } from "#apiserver/codec/handler-result.ts";

export interface DispatcherOptions {
  core: ApiCore;
  authenticator: Authenticator;
  impersonator: Impersonator;
  auditor: Auditor | undefined;
  discovery: DiscoveryPages;
  special: SpecialHandlers;
  aggregator: Aggregator;
  /** Network requests wait for this, except for `extraRoutes` and administrators' health checks. */
  whenStarted: (info: RequestInfo) => Promise<void>;
  flowControl: FlowControlFilter;
}

const applyType = "application/apply-patch";
const gzipThresholdBytes = 128 * 1024;
const lowBandwidthGzipThresholdBytes = 8 * 1024;

export class Dispatcher {
  readonly #options: DispatcherOptions;
  readonly #core: ApiCore;
  readonly #routes: HttpRoute[] = [];
  /**
   * Authorization denials. Their responses get the `nosniff` header, so that browsers do not guess the content type.
   */
  readonly #denials = new WeakSet<StatusError>();

  constructor(options: DispatcherOptions) {
    this.#options = options;
    this.#core = options.core;
  }

  /** Serves a path prefix until the returned function is called. */
  addRoute(route: HttpRoute): () => void {
    this.#routes.push(route);
    this.#routes.sort((left, right) => right.prefix.length - left.prefix.length);
    return () => {
      const index = this.#routes.indexOf(route);
      if (index >= 0) this.#routes.splice(index, 1);
    };
  }

  async handle(http: HttpRequest, peer?: Peer): Promise<HttpResponse> {
    const startedMs = this.#core.clock.monotonicMs();
    const query = new URLSearchParams(http.query);
    const info = parseRequestInfo(http.method, http.path, query);
    const warnings: string[] = [];
    const incoming: Omit<ApiRequest, "user"> = { http, query, info, warnings, audit: undefined };
    const headers: HttpResponse["headers"] = {};
    let response: HttpResponse;
    try {
      response = await this.#serve(incoming, peer, headers);
    } catch (error) {
      if (!(error instanceof AuthorizationError)) incoming.audit?.recordError(error);
      response = this.#errorResponse(http, query, error);
    }
    Object.assign(response.headers, headers);
    if (peer !== undefined) response.headers["audit-id"] = incoming.audit?.id ?? auditIdOf(http);
    if (warnings.length > 0) response.headers["warning"] = warningHeaders(warnings);
    response.headers["cache-control"] ??= "no-cache, private";
    this.#recordMetrics(http, query, info, response, startedMs);
    if (peer?.certificateEndMs !== undefined)
      this.#core.meter.recordCertificateLifetime((peer.certificateEndMs - this.#core.clock.nowMs()) / 1000);
    response = await compress(
      http,
      response,
      wantsCompactResponse(query) ? lowBandwidthGzipThresholdBytes : gzipThresholdBytes,
    );
    return incoming.audit === undefined ? response : auditResponse(incoming.audit, incoming, response);
  }

  #recordMetrics(
    http: HttpRequest,
    query: URLSearchParams,
    info: RequestInfo,
    { status, body }: HttpResponse,
    startedMs: number,
  ): void {
    const resource = info.isResource
      ? this.#core.registry.find(info.group, info.version, info.resource)
      : undefined;
    const metered = {
      info: sanitizeForMetrics(info, resource),
      isDeprecated: resource?.custom === false && (resource.kind.deprecations ?? []).length > 0,
      isApply: info.verb === "patch" && (http.headers["content-type"] ?? "").startsWith(applyType),
      dryRun: query.has("dryRun"),
    };
    const isStream = body instanceof ByteStream;
    if (isStream) body.onClose(this.#core.meter.trackStream(metered));
    const isRead = ["get", "list"].includes(info.verb);
    if (isRead && body instanceof Uint8Array) this.#core.meter.recordResponseSize(metered, body.length);
    if (isRead && body instanceof StreamedList)
      body.onSent((sizeBytes) => this.#core.meter.recordResponseSize(metered, sizeBytes));
    const seconds = (this.#core.clock.monotonicMs() - startedMs) / 1000;
    this.#core.meter.recordResponse(metered, status, isStream ? undefined : seconds);
  }

  /** Authenticates and authorizes an upgrade request, which does not go through `handle`. */
  authorizeUpgrade(incoming: Omit<ApiRequest, "user">, peer: Peer | undefined): Promise<ApiRequest> {
    return this.#authorize(incoming, peer);
  }

  async #serve(
    incoming: Omit<ApiRequest, "user">,
    peer: Peer | undefined,
    headers: HttpResponse["headers"],
  ): Promise<HttpResponse> {
    const { http } = incoming;
    const extraRoute = this.#routes.find((each) => http.path.startsWith(each.prefix));
    if (extraRoute !== undefined) {
      const user =
        extraRoute.authorize === true
          ? (await this.#authorize(incoming, peer)).user
          : await this.#authenticate(incoming, peer, true);
      return extraRoute.handler({ ...http, user });
    }
    const requestedMs = requestedTimeoutMs(incoming.info, incoming.query);
    const request = await this.#authorize(incoming, peer);
    const { flowControl } = this.#options;
    const timeoutMs = requestedMs ?? flowControl.timeoutMs(incoming.info, peer !== undefined);
    const result = flowControl.run(request, peer !== undefined, headers, () => this.#route(request));
    return timeoutMs === undefined ? result : withRequestTimeout(this.#core.clock, timeoutMs, result);
  }

  async #authorize(incoming: Omit<ApiRequest, "user">, peer: Peer | undefined): Promise<ApiRequest> {
    const { http, info } = incoming;
    // Any other caller would get 401 or 403 from the empty caches.
    const needsNoCaches = isHealthPath(http.path) && peer?.certificateUser?.groups.includes("system:masters");
    if (peer !== undefined && !needsNoCaches) await this.#options.whenStarted(info);
    const realUser = await this.#authenticate(incoming, peer, false);
    const requestedUser = parseImpersonationHeaders(http);
    const impersonation =
      requestedUser &&
      (await this.#options.impersonator.impersonate(requestedUser, attributesOf(realUser, info)));
    if (impersonation) incoming.audit?.recordImpersonation(impersonation);
    const user = impersonation?.user ?? realUser;
    const attributes = attributesOf(user, info);
    const result = this.#core.authorizer.authorize(attributes);
    const decision = result instanceof Promise ? await result : result;
    incoming.audit?.recordDecision(decision);
    if (!decision.allowed) {
      if (decision.error !== undefined) throw new AuthorizationError(decision.error);
      const rejection = forbidden(attributes, decision.reason);
      this.#denials.add(rejection);
      throw rejection;
    }
    const authorRecorder =
      incoming.audit ?? this.#options.auditor?.authorRecorderOf(info, realUser, impersonation?.user);
    return { ...incoming, user, authorRecorder };
  }

  /** Authenticates the request and starts its audit trail, even if authentication fails. */
  async #authenticate(
    incoming: Omit<ApiRequest, "user">,
    peer: Peer | undefined,
    isOpen: boolean,
  ): Promise<HttpUser> {
    const { authenticator, auditor } = this.#options;
    const { http, info } = incoming;
    const receivedMs = this.#core.clock.nowMs();
    let user: HttpUser | undefined;
    try {
      user = await authenticator.authenticate(http, peer, isOpen);
      if (user !== anonymousUser && peer?.socket) connectionGuard.release(peer.socket);
      return user;
    } finally {
      incoming.audit = auditor?.trailOf({ http, info, receivedMs, user, address: peer?.address });
      if (incoming.audit !== undefined) await incoming.audit.begin();
    }
  }

  async #route(request: ApiRequest): Promise<HttpResponse> {
    const { info } = request;
    const remote = this.#options.aggregator.findByPath(info.path);
    if (remote !== undefined) return this.#options.aggregator.relay(remote, request);
    if (!info.isResource || request.http.path.startsWith("//")) return this.#options.discovery.serve(request);
    const resource = this.#core.registry.find(info.group, info.version, info.resource);
    if (resource === undefined) return this.#options.discovery.unknownResource(info.group);
    if (info.parts.length > 3) {
      const special = this.#options.special.withPath(resource, info.subresource);
      if (special === undefined) throw noSuchResource();
      return this.#runHandler(request, resource, special);
    }
    return this.#runHandler(request, resource, this.#handlerFor(request, resource));
  }

  async #runHandler(request: ApiRequest, resource: Resource, handler: SpecialHandler): Promise<HttpResponse> {
    const { info } = request;
    const nowMs = this.#core.clock.nowMs();
    const resourceRequest: ResourceRequest = {
      ...request,
      resource,
      namespace: resource.namespaced ? info.namespace : "",
      now: timestamp(nowMs),
    };
    request.audit?.recordResource(resource);
    const representation = negotiateRepresentation(resourceRequest);
    if (info.verb === "watch" && info.subresource === "") {
      if (!resource.kind.verbs.includes("watch")) throw methodNotSupported(resource.groupResource, "watch");
      return watchObjects(this.#core, resourceRequest, representation);
    }
    const result = await toServedResult(await handler(this.#core, resourceRequest));
    const context = { query: request.query, nowMs, clock: this.#core.clock };
    if (request.audit !== undefined)
      await auditResponseObject(request.audit, result, representation, context);
    return encodeResult(result, representation, context);
  }

  #handlerFor(request: ApiRequest, resource: Resource): SpecialHandler {
    const { info, http } = request;
    const isWrongScope = resource.namespaced
      ? !info.isInNamespace && (info.parts.length > 1 || (resource.custom && http.method !== "GET"))
      : info.isInNamespace;
    if (isWrongScope) {
      if (resource.custom) return () => Promise.resolve({ type: "raw", response: notFoundPage() });
      throw noSuchResource();
    }
    if (resource.extension !== undefined) return extensionHandler(resource.extension, request);
    const special = this.#options.special.find(resource, info.subresource, http.method);
    if (info.subresource !== "") {
      if (special !== undefined) return special;
      return this.#subresourceHandler(resource, info, http.method);
    }
    if (special !== undefined && (info.parts.length > 1 || !resource.namespaced || info.namespace !== ""))
      return special;
    if (special !== undefined && info.verb === "create") return special;
    const verbs = resource.kind.verbs;
    const isCollection = info.parts.length === 1;
    if (isCollection) {
      if (http.method === "GET") {
        if (info.verb === "watch" && !verbs.includes("watch"))
          throw methodNotSupported(resource.groupResource, "watch");
        if (verbs.includes("list")) return listObjects;
      }
      const isScoped = !resource.namespaced || info.namespace !== "";
      if (http.method === "POST" && isScoped && verbs.includes("create")) return createObject;
      if (http.method === "DELETE" && isScoped && verbs.includes("deletecollection")) return deleteCollection;
      if (resource.custom && ["PUT", "PATCH"].includes(http.method))
        throw badRequest("name must be provided");
      // A namespaced create-only resource has no cluster-wide path.
      throw isScoped || verbs.includes("list") ? methodNotAllowedOnPath() : noSuchResource();
    }
    // Reviews and bindings are create-only, so they have no object paths.
    if (!["get", "update", "patch", "delete"].some((verb) => (verbs as readonly string[]).includes(verb)))
      throw noSuchResource();
    if (http.method === "GET" && verbs.includes("get")) return getObject;
    if (http.method === "PUT" && verbs.includes("update")) return updateObject;
    if (http.method === "PATCH" && verbs.includes("patch")) {
      patchFormat(http, resource);
      return patchObject;
    }
    if (http.method === "DELETE" && verbs.includes("delete")) return deleteObject;
    throw methodNotAllowedOnPath();
  }

  #subresourceHandler(resource: Resource, info: RequestInfo, method: string): SpecialHandler {
    const { subresource: name, name: objectName } = info;
    const subresource = resource.kind.subresources?.[name];
    if (subresource?.prepareUpdate !== undefined) {
      if (method === "GET" && subresource.verbs.includes("get")) return getObject;
      if (method === "PUT" && subresource.verbs.includes("update")) return updateObject;
      if (method === "PATCH" && subresource.verbs.includes("patch")) return patchObject;
    }
    if (!resource.custom) throw subresource === undefined ? noSuchResource() : methodNotAllowedOnPath();
    // Upstream serves all paths of a custom resource with one handler, which adds deprecation warnings before it
    // rejects the request.
    const rejection =
      subresource === undefined
        ? notFoundError(resource.groupResource, objectName)
        : methodNotSupported(resource.groupResource, info.verb);
    return () => Promise.reject(rejection);
  }

  #errorResponse(http: HttpRequest, query: URLSearchParams, error: unknown): HttpResponse {
    if (error instanceof AuthorizationError || error instanceof AuditError) {
      const text = `Internal Server Error: ${JSON.stringify(http.path)}: ${error.message}\n`;
      return {
        status: 500,
        headers: { "content-type": "text/plain; charset=utf-8", "x-content-type-options": "nosniff" },
        body: Buffer.from(text),
      };
    }
    let status: StatusError;
    if (error instanceof StatusError) status = error;
    else {
      this.#core.logger.error("failed to handle request", {
        method: http.method,
        path: http.path,
        error: error instanceof Error ? (error.stack ?? error.message) : String(error),
      });
      status = internalError(error);
    }
    const response = encodeResponse(status.code, status.toStatus(), negotiateForError(http, query));
    if (this.#denials.has(status)) response.headers["x-content-type-options"] = "nosniff";
    const retryAfter = status.details?.retryAfterSeconds;
    if (retryAfter !== undefined) response.headers["retry-after"] = String(retryAfter);
    return response;
  }
}

/** Clears the names of unknown resources, so that clients cannot create unlimited metric series. */
function sanitizeForMetrics(info: RequestInfo, resource: Resource | undefined): RequestInfo {
  if (resource === undefined) return { ...info, group: "", version: "", resource: "", subresource: "" };
  const known = Object.hasOwn(resource.kind.subresources ?? {}, info.subresource);
  return known ? info : { ...info, subresource: "" };
}

async function compress(
  http: HttpRequest,
  response: HttpResponse,
  thresholdBytes: number,
): Promise<HttpResponse> {
  const { body } = response;
  const isLarge =
    body instanceof StreamedList || (body instanceof Uint8Array && body.length >= thresholdBytes);
  if (!isLarge || http.method !== "GET" || !/\bgzip\b/.test(http.headers["accept-encoding"] ?? ""))
    return response;
  return {
    ...response,
    headers: { ...response.headers, "content-encoding": "gzip", vary: "Accept-Encoding" },
    body: body instanceof StreamedList ? gzipChunks(body) : await gzipBytes(body),
  };
}

function gzipBytes(body: Uint8Array): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    gzip(body, { level: 1 }, (error, compressed) => (error === null ? resolve(compressed) : reject(error)));
  });
}

function gzipChunks(list: StreamedList): AsyncIterable<Uint8Array> {
  return Readable.from(list, { objectMode: false, highWaterMark: 0 }).pipe(createGzip({ level: 1 }));
}
