/**
 * Defines the request types and the dependencies that all request handlers share. `createApiServer` creates the
 * `ApiCore` once. It has no behaviour of its own.
 */
import type { Socket } from "node:net";
import type { AuthorRecorder } from "#apiserver/audit/authors.ts";
import type { AuditTrail } from "#apiserver/audit/trail.ts";
import type { Backend } from "#lib/backend/backend.ts";
import type { HttpRequest, HttpResponse, HttpUser } from "#lib/base/http.ts";
import type { Clock, Logger, Random } from "#lib/base/ports.ts";
import type { WatchHub } from "#apiserver/registry/cache/watch-hub.ts";
import type { RequestMeter } from "./metrics/request-meter.ts";
import type { ApiServerOptions } from "./options.ts";
import type { ResourceRegistry, Resource } from "#apiserver/registry/registry.ts";
import type { RequestInfo } from "#apiserver/auth/request-info.ts";
import type { Balancer } from "#apiserver/registry/services/balancer.ts";
import type { ObjectStore } from "#apiserver/registry/object-store.ts";
import type { AdmissionChain } from "#apiserver/admission/admission.ts";
import type { Authorizer } from "#apiserver/auth/authorizer.ts";

export interface ApiCore {
  readonly backend: Backend;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Keeps the watch caches up to date. */
  readonly hub: WatchHub;
  readonly registry: ResourceRegistry;
  readonly store: ObjectStore;
  readonly admission: AdmissionChain;
  readonly authorizer: Authorizer;
  /** Chooses the endpoint for the API server's own calls to a Service. */
  readonly balancer: Balancer;
  /** Records request metrics. */
  readonly meter: RequestMeter;
  readonly checkEviction?: ApiServerOptions["checkEviction"];
  readonly kmsProblems?: ApiServerOptions["kmsProblems"];
}

/** The state of a request before it is authorized. */
export interface IncomingRequest {
  http: HttpRequest;
  query: URLSearchParams;
  /** True if the client wants to switch protocols, and the listener has released its connection. */
  isUpgrade: boolean;
  /** The target. Once the request has a route, this and `resource` are the route's. */
  info: RequestInfo;
  resource?: Resource | undefined;
  /** The messages to send as Warning headers, in order. */
  warnings: string[];
  /** Set during authentication if the audit policy records the request. */
  audit?: AuditTrail | undefined;
}

/** The state of an authorized request. */
export interface ApiRequest extends IncomingRequest {
  user: HttpUser;
  /** Set by authorization, if the author of the request's writes is recorded. */
  authorRecorder?: AuthorRecorder | undefined;
  /** The monotonic time at which the client's own timeout expires, if it has set one. */
  deadlineMs?: number;
}

/** A request that has been routed to a registered resource. */
export interface ResourceRequest extends ApiRequest {
  resource: Resource;
  /** "" for cluster-scoped resources. */
  namespace: string;
  /** The time of the request in RFC 3339, with a precision of one second. */
  now: string;
}

export interface ApiResponse extends HttpResponse {
  /** Set if an upgrade is accepted. It replaces the sending of this response, and gets the response's final body. */
  takeOver?: (client: UpgradingClient, body: HttpResponse["body"]) => void;
}

/** A client that has requested an upgrade. `head` holds the bytes that it sent after the request. */
export interface UpgradingClient {
  socket: Socket;
  head: Buffer;
}
