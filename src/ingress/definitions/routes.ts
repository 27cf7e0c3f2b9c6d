/**
 * Defines the CRD schemas of HTTPRoute, GRPCRoute and TLSRoute. They cover the standard channel, plus retries and
 * session persistence from the experimental channel.
 */
import { backendReferences, grpcFilters, headerName, headerValue, httpFilters, methods } from "./filters.ts";
import {
  withDescription,
  fieldEquals,
  asSet,
  domainName,
  hostname,
  integer,
  keyedBy,
  list,
  object,
  oneOf,
  parentReference,
  rules,
  statusBy,
  text,
} from "./schema.ts";
import type { Schema } from "./schema.ts";

const sameParent = `a.group == b.group && a.kind == b.kind && a.name == b.name && ${fieldEquals("__namespace__")}`;
const parentRefs = list(parentReference, 32, {
  description: "The Gateways that the route attaches to. sectionName and port select individual listeners.",
  ...rules({
    "sectionName or port must be specified when parentRefs includes 2 or more references to the same parent": `self.all(a, self.all(b, !(${sameParent}) || has(a.sectionName) == has(b.sectionName) && has(a.port) == has(b.port)))`,
    "sectionName or port must be unique when parentRefs includes 2 or more references to the same parent": `self.all(a, self.exists_one(b, ${sameParent} && ${fieldEquals("sectionName")} && ${fieldEquals("port")}))`,
  }),
});
const hostnames = withDescription(
  "The hostnames to match. Defaults to the listener's hostname.",
  list(hostname, 16),
);
const status = statusBy("parent", 32);

const duration = { type: "string", pattern: "^([0-9]{1,5}(h|m|s|ms)){1,4}$" };
const lifetimeType = oneOf("Permanent Session", "Session");
const sessionPersistence = object(
  {
    type: oneOf("Cookie Header", "Cookie"),
    sessionName: text(0, 128),
    absoluteTimeout: duration,
    cookieConfig: object({ lifetimeType }),
    cookie: object({ name: headerName, path: { ...text(0, 1024), default: "/" }, lifetimeType }),
    header: object({ "name!": headerName }),
  },
  {
    description: "Sends all requests of a session to the same pod.",
    ...rules({
      "AbsoluteTimeout must be specified when cookie lifetimeType is Permanent":
        "has(self.absoluteTimeout) || !(has(self.cookie) && self.cookie.lifetimeType == 'Permanent' || has(self.cookieConfig) && self.cookieConfig.lifetimeType == 'Permanent')",
      "cookieConfig can only be set with type Cookie": "self.type == 'Cookie' || !has(self.cookieConfig)",
    }),
  },
);

const matchType = oneOf("Exact RegularExpression", "Exact");

function namedMatches(value: Schema): Schema {
  return list(object({ type: matchType, "name!": headerName, "value!": value }), 16, keyedBy("name"));
}

const matchCounts = Array.from(
  { length: 16 },
  (_, index) => `(size(self) > ${index} && has(self[${index}].matches) ? size(self[${index}].matches) : 0)`,
);
const ruleListRules = rules({
  "While 16 rules and 64 matches per rule are allowed, the total number of matches across all rules in a route must be less than 128": `${matchCounts.join(" + ")} <= 128`,
  "Rule name must be unique within the route":
    "self.all(a, !has(a.name) || self.exists_one(b, has(b.name) && a.name == b.name))",
});

const pathCharacters = "^(?:[-A-Za-z0-9/._~!$&'()*+,;=:@]|[%][0-9a-fA-F]{2})+$";
const literalPathRules = [
  ["value must be an absolute path and start with '/'", "self.value.startsWith('/')"],
  ...["//", "/./", "/../", "%2f", "%2F", "#"].map((part) => [
    `must not contain '${part}'`,
    `!self.value.contains('${part}')`,
  ]),
  ...["/..", "/."].map((end) => [`must not end with '${end}'`, `!self.value.endsWith('${end}')`]),
].map(([message, rule]) => [
  `${message} when type one of ['Exact', 'PathPrefix']`,
  `self.type == 'RegularExpression' || ${rule}`,
]);
const everyPath = { type: "PathPrefix", value: "/" };
const path = object(
  {
    type: oneOf("Exact PathPrefix RegularExpression", "PathPrefix"),
    value: { ...text(0, 1024), default: "/" },
  },
  {
    default: everyPath,
    ...rules({
      ...Object.fromEntries(literalPathRules),
      [`must only contain valid characters (matching ${pathCharacters}) for types ['Exact', 'PathPrefix']`]: `self.type == 'RegularExpression' || self.value.matches("${pathCharacters}")`,
    }),
  },
);

const prefixRules = Object.entries({ RequestRedirect: "requestRedirect", URLRewrite: "urlRewrite" }).flatMap(
  ([type, field]) => {
    const replaces = (parent: string): string =>
      `has(${parent}.filters) && ${parent}.filters.exists(f, has(f.${field}) && has(f.${field}.path) && has(f.${field}.path.replacePrefixMatch))`;
    const hasOnePrefix = "size(self.matches) == 1 && self.matches[0].path.type == 'PathPrefix'";
    const message = `using ${type} filter with path.replacePrefixMatch, exactly one PathPrefix match must be specified`;
    return [
      [`When ${message}`, `!(${replaces("self")}) || ${hasOnePrefix}`],
      [
        `Within backendRefs, ${type === "URLRewrite" ? "When" : "when"} ${message}`,
        `!(has(self.backendRefs) && self.backendRefs.exists(b, ${replaces("b")})) || ${hasOnePrefix}`,
      ],
    ];
  },
);

const httpRule = object(
  {
    name: domainName,
    matches: list(
      object({
        path,
        method: oneOf(methods),
        headers: namedMatches(headerValue),
        queryParams: namedMatches(text(1, 1024)),
      }),
      64,
      {
        description: "The rule applies if a request meets all conditions of at least one match.",
        default: [{ path: everyPath }],
      },
    ),
    filters: httpFilters,
    backendRefs: withDescription(
      "The backends, which receive requests in proportion to their weights.",
      backendReferences({ filters: httpFilters }),
    ),
    timeouts: object(
      {
        request: withDescription("The timeout for the whole request, including retries.", duration),
        backendRequest: withDescription("The timeout for a single request to a backend.", duration),
      },
      rules({
        "backendRequest timeout cannot be longer than request timeout":
          "!has(self.request) || !has(self.backendRequest) || duration(self.request) == duration('0s') || duration(self.backendRequest) <= duration(self.request)",
      }),
    ),
    retry: object({ attempts: integer(1), backoff: duration, codes: list(integer(400, 599), 200, asSet) }),
    sessionPersistence,
  },
  rules({
    "RequestRedirect filter must not be used together with backendRefs":
      "!has(self.backendRefs) || size(self.backendRefs) == 0 || !has(self.filters) || !self.filters.exists(f, has(f.requestRedirect))",
    ...Object.fromEntries(prefixRules),
  }),
);

export const httpRoute = {
  "spec!": object({
    parentRefs,
    hostnames,
    rules: list(httpRule, 16, {
      minItems: 1,
      default: [{ matches: [{ path: everyPath }] }],
      ...ruleListRules,
    }),
  }),
  status,
};

const grpcNames = {
  service: String.raw`^(?i)\.?[a-z_][a-z_0-9]*(\.[a-z_][a-z_0-9]*)*$`,
  method: "^[A-Za-z_][A-Za-z_0-9]*$",
};
const grpcMethod = object(
  { type: matchType, service: text(0, 1024), method: text(0, 1024) },
  rules({
    "One or both of 'service' or 'method' must be specified": "has(self.service) || has(self.method)",
    ...Object.fromEntries(
      Object.entries(grpcNames).map(([field, pattern]) => [
        `${field} must only contain valid characters (matching ${pattern})`,
        `self.type != 'Exact' || !has(self.${field}) || self.${field}.matches(r"${pattern}")`,
      ]),
    ),
  }),
);
const grpcRule = object({
  name: domainName,
  matches: list(object({ method: grpcMethod, headers: namedMatches(text(1, 4096)) }), 64),
  filters: grpcFilters,
  backendRefs: backendReferences({ filters: grpcFilters }),
  sessionPersistence,
});

export const grpcRoute = {
  "spec!": object({ parentRefs, hostnames, rules: list(grpcRule, 16, ruleListRules) }),
  status,
};

const tlsRule = object({ name: domainName, "backendRefs!": { ...backendReferences({}), minItems: 1 } });

export const tlsRoute = {
  "spec!": object({
    parentRefs,
    "hostnames!": list(hostname, 1024, {
      description: "The SNI names to match.",
      minItems: 1,
      ...rules({ "Hostnames cannot contain an IP": "!self.exists(a, isIP(a))" }),
    }),
    "rules!": list(tlsRule, 1, { minItems: 1 }),
  }),
  status,
};
