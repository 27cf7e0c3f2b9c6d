/** Declares the Gateway API fields that the add-on reads or writes. Fields with a schema default are not optional. */
import type { Condition } from "#kube/kinds/conditions.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { LabelSelector } from "#kube/kinds/types/meta-v1.d.ts";
import type { HeaderChanges } from "./model.ts";

export const gatewayGroup = "gateway.networking.k8s.io";

interface Validated extends KubeObject {
  /** Set by `control/validation.ts` on an invalid object, whose spec is then incomplete. */
  defect?: Defect;
}

export interface Defect {
  message: string;
  /** The object had a filter or an unknown field that may be access control. */
  restrictsAccess: boolean;
}

export interface Reference {
  group: string;
  kind: string;
  name: string;
  namespace?: string;
  sectionName?: string;
  port?: number;
}

export interface GatewayClass extends Validated {
  spec: { controllerName: string; parametersRef?: Reference };
}

export interface Gateway extends Validated {
  spec: {
    gatewayClassName: string;
    listeners: Listener[];
    addresses?: { type: string; value?: string }[];
    infrastructure?: {
      parametersRef?: Reference;
      labels?: Record<string, string>;
      annotations?: Record<string, string>;
    };
    tls?: {
      backend?: { clientCertificateRef?: Reference };
      frontend?: { default?: ClientValidation; perPort?: { port: number; tls: ClientValidation }[] };
    };
  };
}

interface ClientValidation {
  validation?: object;
}

export interface Listener {
  name: string;
  port: number;
  protocol: string;
  hostname?: string;
  tls?: { mode: "Terminate" | "Passthrough"; certificateRefs?: Reference[] };
  allowedRoutes: {
    namespaces: { from: "All" | "Same" | "Selector"; selector?: LabelSelector };
    kinds?: { group: string; kind: string }[];
  };
}

export type RouteKind = "HTTPRoute" | "GRPCRoute" | "TLSRoute";

export interface Route extends Validated {
  kind: RouteKind;
  spec: { parentRefs?: Reference[]; hostnames?: string[]; rules?: RouteRule[] };
  status?: { parents?: ParentStatus[] };
}

export interface RouteRule {
  matches?: (HttpMatch | GrpcMatch)[];
  filters?: RouteFilter[];
  backendRefs?: (Reference & { weight: number; filters?: RouteFilter[] })[];
  timeouts?: { request?: string; backendRequest?: string };
  retry?: { attempts?: number; backoff?: string; codes?: number[] };
  sessionPersistence?: SessionPersistence;
}

export interface HttpMatch {
  path?: { type: "Exact" | "PathPrefix" | "RegularExpression"; value: string };
  method?: string;
  headers?: NamedMatch[];
  queryParams?: NamedMatch[];
}

export interface GrpcMatch {
  method?: { type: "Exact" | "RegularExpression"; service?: string; method?: string };
  headers?: NamedMatch[];
}

export interface NamedMatch {
  type: "Exact" | "RegularExpression";
  name: string;
  value: string;
}

export interface RouteFilter {
  type: string;
  requestHeaderModifier?: HeaderChanges;
  responseHeaderModifier?: HeaderChanges;
  requestRedirect?: {
    statusCode: number;
    scheme?: string;
    hostname?: string;
    port?: number;
    path?: PathModifier;
  };
  urlRewrite?: { hostname?: string; path?: PathModifier };
  requestMirror?: {
    backendRef: Reference;
    percent?: number;
    fraction?: { numerator: number; denominator: number };
  };
  cors?: {
    allowOrigins?: string[];
    allowMethods?: string[];
    allowHeaders?: string[];
    exposeHeaders?: string[];
    allowCredentials?: boolean;
    maxAge: number;
  };
}

export interface PathModifier {
  replaceFullPath?: string;
  replacePrefixMatch?: string;
}

/** This experimental field has two formats. `sessionName` and `cookieConfig` belong to the older format. */
export interface SessionPersistence {
  type: "Cookie" | "Header";
  absoluteTimeout?: string;
  sessionName?: string;
  cookieConfig?: { lifetimeType: string };
  cookie?: { name?: string; path: string; lifetimeType: string };
  header?: { name: string };
}

export interface ReferenceGrant extends Validated {
  spec: {
    from: { group: string; kind: string; namespace: string }[];
    to: { group: string; kind: string; name?: string }[];
  };
}

export interface BackendTlsPolicy extends Validated {
  spec: {
    targetRefs: Reference[];
    validation: {
      hostname: string;
      caCertificateRefs?: Reference[];
      wellKnownCACertificates?: string;
      subjectAltNames?: { hostname?: string }[];
    };
  };
  status?: { ancestors?: ParentStatus[] };
}

/** One controller's status for one parent of a route, or for one ancestor of a policy. */
export interface ParentStatus {
  controllerName: string;
  parentRef?: Reference;
  ancestorRef?: Reference;
  conditions: Condition[];
}
