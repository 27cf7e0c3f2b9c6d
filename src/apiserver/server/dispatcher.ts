/**
 * Takes a request through its steps: routing, authentication, authorization, flow control, the route's handler and
 * audit. Network requests, in-process requests and upgrades all take this one path.
 */
import { pipeline, Readable } from "node:stream";
import { createGzip, gzip } from "node:zlib";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpRequest, HttpResponse, HttpUser } from "#lib/base/http.ts";
import { connectionGuard } from "#lib/tls/connection-guard.ts";
import { AuditError } from "#apiserver/audit/auditor.ts";
import type { Auditor } from "#apiserver/audit/auditor.ts";
import type { ApiCore, ApiRequest, ApiResponse, IncomingRequest } from "./api-core.ts";
import { auditIdOf } from "#apiserver/audit/event.ts";
import { auditResponse } from "./audit-events.ts";
import { attributesOf, AuthorizationError, forbidden } from "#apiserver/auth/authorizer.ts";
import { anonymousUser } from "#apiserver/auth/authenticate.ts";
import type { Authenticator, Peer } from "#apiserver/auth/authenticate.ts";
import { parseImpersonationHeaders } from "#apiserver/auth/impersonation-headers.ts";
import type { Impersonator } from "#apiserver/auth/impersonation.ts";
import { ByteStream } from "./rest/byte-stream.ts";
import { isHealthPath } from "./discovery/health.ts";
import type { FlowControlFilter } from "./flow/filter.ts";
import type { Resource } from "#apiserver/registry/registry.ts";
import { parseRequestInfo } from "#apiserver/auth/request-info.ts";
import type { RequestInfo } from "#apiserver/auth/request-info.ts";
import { withRequestTimeout, requestedTimeoutMs } from "./request-timeout.ts";
import { internalError } from "#lib/base/status.ts";
import { serveDeclared } from "./routing/route-table.ts";
import type { Router } from "./routing/router.ts";
import { encodeResponse, textResponse, wantsCompactResponse } from "#apiserver/codec/encode.ts";
import { StreamedList } from "#apiserver/codec/list-body.ts";
import { negotiateForError } from "#apiserver/codec/negotiate.ts";
import { refuseOldWorker } from "./old-workers.ts";
import { warningHeaders } from "#apiserver/codec/warnings.ts";

export interface DispatcherOptions {
  core: ApiCore;
  authenticator: Authenticator;
  impersonator: Impersonator;
  auditor: Auditor | undefined;
  router: Router;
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
  /**
   * Authorization denials. Their responses get the `nosniff` header, so that browsers do not guess the content type.
   */
  readonly #denials = new WeakSet<StatusError>();

  constructor(options: DispatcherOptions) {
    this.#options = options;
    this.#core = options.core;
  }

  async handle(http: HttpRequest, peer?: Peer, isUpgrade = false): Promise<ApiResponse> {
    const startedMs = this.#core.clock.monotonicMs();
    const query = new URLSearchParams(http.query);
    const info = parseRequestInfo(http.method, http.path, query);
    const warnings: string[] = [];
    const incoming: IncomingRequest = {
      http,
      query,
      isUpgrade,
      info,
      resource: undefined,
      warnings,
      audit: undefined,
    };
    const headers: HttpResponse["headers"] = {};
    let response: ApiResponse;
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
    this.#recordMetrics(incoming, response, startedMs);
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
    { http, query, info, resource }: IncomingRequest,
    { status, body }: HttpResponse,
    startedMs: number,
  ): void {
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

  async #serve(
    incoming: IncomingRequest,
    peer: Peer | undefined,
    headers: HttpResponse["headers"],
  ): Promise<ApiResponse> {
    const { http } = incoming;
    const { router, flowControl, whenStarted } = this.#options;
    refuseOldWorker(http);
    const declared = router.findDeclared(incoming);
    if (declared !== undefined && declared.access !== "rbac")
      return serveDeclared(declared, { ...http, user: await this.#authenticate(incoming, peer, true) });
    // Any other caller would get 401 or 403 from the empty caches.
    const needsNoCaches = isHealthPath(http.path) && peer?.certificateUser?.groups.includes("system:masters");
    if (peer !== undefined && !needsNoCaches) await whenStarted(incoming.info);
    if (declared !== undefined)
      return serveDeclared(declared, { ...http, user: (await this.#authorize(incoming, peer)).user });
    const route = router.resolve(incoming);
    incoming.info = route.info;
    incoming.resource = route.resource;
    const requestedMs = requestedTimeoutMs(route.info, incoming.query);
    const request = await this.#authorize(incoming, peer);
    if (requestedMs !== undefined) request.deadlineMs = this.#core.clock.monotonicMs() + requestedMs;
    const timeoutMs = requestedMs ?? flowControl.timeoutMs(route.info, peer !== undefined);
    const result = flowControl.run(request, peer !== undefined, headers, () => route.serve(request));
    return timeoutMs === undefined ? result : withRequestTimeout(this.#core.clock, timeoutMs, result);
  }

  async #authorize(incoming: IncomingRequest, peer: Peer | undefined): Promise<ApiRequest> {
    const { http, info } = incoming;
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
  async #authenticate(incoming: IncomingRequest, peer: Peer | undefined, isOpen: boolean): Promise<HttpUser> {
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

  #errorResponse(http: HttpRequest, query: URLSearchParams, error: unknown): HttpResponse {
    if (error instanceof AuthorizationError || error instanceof AuditError) {
      return textResponse(500, `Internal Server Error: ${JSON.stringify(http.path)}: ${error.message}`);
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
  response: ApiResponse,
  thresholdBytes: number,
): Promise<ApiResponse> {
  const { body } = response;
  const isLarge =
    body instanceof StreamedList || (body instanceof Uint8Array && body.length >= thresholdBytes);
  const acceptsGzip = http.method === "GET" && /\bgzip\b/.test(http.headers["accept-encoding"] ?? "");
  if (!isLarge || !acceptsGzip || "content-encoding" in response.headers) return response;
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
  const source = Readable.from(list, { objectMode: false, highWaterMark: 0 });
  // The list's error reaches the reader of the returned stream.
  return pipeline(source, createGzip({ level: 1 }), () => undefined);
}
