/**
 * Defines the routing table, into which both Ingresses and Gateway API objects are translated. It is a proxy's only
 * input: a map of JSON values that the scripts in `../node/scripts` look up for each request. Only a change to `frame`
 * or to a `file` changes nginx's configuration. The table is sent between nodes, so its field names must stay stable.
 *
 *     frame                 Frame
 *     forwarding            Forwarding
 *     file NAME             string
 *     site PORT HOSTNAME    Candidate[], the first that matches wins
 *     sni PORT HOSTNAME     ServerName
 *     certificate NS/NAME   { chain, key }
 *     backend NS/NAME:PORT  Endpoint[]
 *
 * A hostname is exact, or `*.example.org`, or `*` for all.
 *
 * A node of an earlier release ignores unknown keys and fields, and answers 500 for an unknown filter. A new
 * restriction of a route must therefore be a new filter, and a new field may only relax one.
 */

export type Table = ReadonlyMap<string, string>;

/** The part of the table from which nginx.conf is generated. */
export interface Frame {
  ports: Port[];
  profiles: Record<string, Profile>;
  headerLimits: HeaderLimits;
}

export interface HeaderLimits {
  /** The limit of one line. All lines together must fit into `requestBuffers` buffers of this size. */
  requestBytes: number;
  /** The limit of all headers of a response. */
  responseBytes: number;
}

export const requestBuffers = 4;
export const defaultHeaderLimits: HeaderLimits = { requestBytes: 64 << 10, responseBytes: 64 << 10 };

export function frameIn(table: Table): Frame {
  return JSON.parse(table.get("frame") ?? "") as Frame;
}

/** Describes the trusted proxies in front of the nodes. The entry is absent if there are none. */
export interface Forwarding {
  proxies: AddressRange[];
  /** The lowercase name of the header that lists the client's address. */
  header: string;
  /** Whether X-Forwarded-Proto and X-Forwarded-Port are trusted too. */
  trustsScheme: boolean;
  /** The settings are invalid, so the client of any request with the header is unknown. */
  isInvalid?: true;
}

export interface Port {
  port: number;
  /** The port that clients connect to. Set only if `port` is a NodePort of a Gateway's dedicated Service. */
  shownAs?: number;
  isTls: boolean;
  /** True if this plaintext port also accepts HTTP/2 with prior knowledge (h2c). */
  takesH2c: boolean;
  /** The ID is derived from the hostname, so that old and new workers, which briefly share sockets, agree on it. */
  streams: (Stream & { id: string })[];
  /** Hostnames that are served as HTTPS, although a wildcard stream covers them. */
  httpsHostnames: string[];
}

/** TLS connections that are routed by SNI and proxied at the TCP level. */
export interface Stream {
  hostname: string;
  /** If there are no endpoints, the connection is closed. */
  endpoints: (Endpoint & { weight: number })[];
  /** The weight of the backends that are invalid or have no endpoints. Their connections are closed. */
  closedWeight?: number;
  /** The name of a file with the chain and key. If set, the proxy terminates TLS. */
  certificate?: string;
  /** If set, the proxy re-encrypts the connection to the backend. */
  tls?: Transport["tls"];
}

/** Settings that nginx cannot choose per request. Routes with the same profile share an nginx location. */
export interface Profile {
  transport: Transport;
  retryCodes?: number[];
  mirrors?: Transport[];
  externalAuth?: Transport;
  basicAuth?: true;
  bodyBytesMax?: number;
  /** The size limit of response headers, if it exceeds that of the frame. */
  headerBytesMax?: number;
}

export interface Transport {
  isHttp2: boolean;
  /** `authorities` (the CA bundle) and `certificate` (the client certificate) are names of `file` entries. */
  tls?: { verify?: { hostname: string; authorities: string }; certificate?: string };
}

export interface Endpoint {
  ip: string;
  port: number;
}

export interface ServerName {
  /** The key of the TLS Secret, or "" for the placeholder certificate. */
  certificate: string;
  /** The hostname of the Gateway listener. A request for a different listener than its connection's receives 421. */
  listener?: string;
}

export interface Match {
  /** The value is percent-decoded. A prefix has no trailing "/", and matches whole segments. */
  path: {
    type: "exact" | "prefix" | "regex";
    value: string;
    /** A lowercase prefix. If PCRE cannot compile the regex, requests whose path starts with this prefix fail. */
    guardedPrefix?: string;
  };
  method?: string;
  headers?: ValueMatch[];
  query?: ValueMatch[];
}

export interface ValueMatch {
  name: string;
  value: string;
  /** Like all regexes in the table, the value is anchored at the start of the text. */
  isRegex?: true;
}

/** A match, with the rule that handles matching requests. A site is all candidates for one port and hostname. */
export interface Candidate extends Match {
  rule: Rule;
  /** The candidate has the lowest precedence in its site. */
  isFallback?: true;
  /** The candidate of an Ingress on port 80 only redirects to the same URL on port 443. */
  isHttpsRedirect?: true;
  /** The route has access control, so no other route may receive a path that a backend could take for this one. */
  isProtected?: true;
  /** The site's wildcard matches exactly one label, as in an Ingress. */
  isOneLabel?: true;
  /** Hostnames that do not match, because they belong to other listeners. */
  except?: string[];
  /** If set, the candidate matches only connections to these node addresses. */
  addresses?: string[];
}

export interface Rule {
  /** There is at least one target, and every weight is positive. */
  targets: Target[];
  timeouts?: Timeouts;
  retry?: { attempts: number; backoffMs: number };
  session?: Session;
  /** A request body without a length is not buffered to give it one. */
  streamsBodies?: true;
}

export interface Timeouts {
  /** `requestMs` limits all attempts together, and `attemptMs` limits each attempt. */
  requestMs?: number;
  attemptMs?: number;
  connectMs?: number;
  /** The longest time between two reads, and between two writes. */
  readMs?: number;
  sendMs?: number;
}

export interface Session {
  carrier: "cookie" | "header";
  name: string;
  /** The text that follows the cookie's value in Set-Cookie. */
  attributes: string;
  lifeSeconds?: number;
}

/** A weighted destination of a rule. If it has no backend, its last filter sends the response. */
export interface Target {
  weight: number;
  backend?: string;
  /** Absent for plain HTTP/1.1. */
  profile?: string;
  filters?: Filter[];
}

export type Filter =
  | { type: "answer"; status: number; location?: string; keepsQuery?: boolean; body?: string }
  | ({ type: "when"; filters: Filter[] } & Condition)
  | ({ type: "requestHeaders" | "responseHeaders" } & HeaderChanges)
  | { type: "redirect"; status: number; scheme?: string; hostname?: string; port?: number; path?: PathChange }
  | { type: "rewrite"; hostname?: string; path?: PathChange; query?: { template: string; keepsOld: boolean } }
  | { type: "mirror"; backend: string; transport: Transport; share: number }
  | ({ type: "cors" } & Cors)
  | { type: "sources"; admits: boolean; ranges: AddressRange[] }
  | { type: "rate"; counter: string; limit: number; seconds: number; exempt?: AddressRange[] }
  | { type: "bodyLimit"; bytes: number }
  | ({ type: "basicAuth"; users: string; realm: string } & AuthWaivers)
  | { type: "authRequestHeaders"; templates: Record<string, string> }
  | ({ type: "externalAuth" } & ExternalAuth)
  | { type: "acmeChallenge"; thumbprint: string };

export interface Condition {
  /** The name of an nginx variable. */
  variable: string;
  regex: string;
  isNegated: boolean;
}

export interface HeaderChanges {
  set?: { name: string; value: string }[];
  add?: { name: string; value: string }[];
  remove?: string[];
  /** Also removes the names with other punctuation, which CGI treats as the same header. */
  removesAllSpellings?: true;
}

/** `templates.lua` expands the variables in templates, and in the URLs of `answer` and `externalAuth` filters. */
export type PathChange = { full: string } | { prefix: string } | { template: string };

export interface Cors {
  /** A regular expression that matches the allowed origins. */
  origins: string;
  /** The values of the response headers. "*" echoes the value from the preflight request. */
  methods: string;
  headers: string;
  exposed: string;
  credentials: boolean;
  maxAgeSeconds: number;
}

/** Addresses are hexadecimal, with 8 digits for IPv4 and 32 for IPv6. */
export type AddressRange = [first: string, last: string];

/** The cases in which `satisfy: any` skips an authentication method. */
export interface AuthWaivers {
  exempt?: AddressRange[];
  /** The route has both methods. A request with a password uses basic authentication, and any other the external one. */
  isAlternative?: true;
}

export interface ExternalAuth extends AuthWaivers {
  backend: string;
  transport: Transport;
  hostname: string;
  uri: string;
  method?: string;
  /** The headers of the authentication response that are copied to the backend request. */
  headers: string[];
  /** The URL to redirect to if the authentication service returns 401. */
  signIn?: string;
  /** A template for X-Auth-Request-Redirect. */
  redirect?: string;
  /** Sends the cookies of the authentication response to the client even with an error response. */
  alwaysSetsCookies?: true;
}
