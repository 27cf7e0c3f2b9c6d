/** Defines the CRD schemas of route filters and backend references. */
import {
  asSet,
  domainName,
  integer,
  keyedBy,
  list,
  localReference,
  object,
  oneOf,
  port,
  reference,
  rules,
  text,
} from "./schema.ts";
import type { Schema } from "./schema.ts";

export const headerName = text(1, 256, String.raw`^[A-Za-z0-9!#$%&'*+\-.^_\x60|~]+$`);
export const headerValue = text(1, 4096, String.raw`^[!-~]+([\t ]?[!-~]+)*$`);
export const methods = "GET HEAD POST PUT DELETE CONNECT OPTIONS TRACE PATCH";

const service = { ...reference("", "Service"), port };
const needsPort = rules({
  "Must have port for Service reference": "size(self.group) > 0 || self.kind != 'Service' || has(self.port)",
});

export function backendReferences(extraFields: Record<string, Schema>): Schema {
  return list(
    object({ ...service, weight: integer(0, 1_000_000, { default: 1 }), ...extraFields }, needsPort),
    16,
  );
}

const headers = list(object({ "name!": headerName, "value!": headerValue }), 16, keyedBy("name"));
const headerChanges = object({ set: headers, add: headers, remove: list({ type: "string" }, 16, asSet) });

const pathModifier = object(
  {
    "type!": oneOf("ReplaceFullPath ReplacePrefixMatch"),
    replaceFullPath: text(0, 1024),
    replacePrefixMatch: text(0, 1024),
  },
  rules(
    Object.fromEntries(
      ["FullPath", "PrefixMatch"].flatMap((variant) => {
        const [isType, has] = [`self.type == 'Replace${variant}'`, `has(self.replace${variant})`];
        return [
          [
            `replace${variant} must be specified when type is set to 'Replace${variant}'`,
            `!(${isType}) || ${has}`,
          ],
          [`type must be 'Replace${variant}' when replace${variant} is set`, `${isType} || !${has}`],
        ];
      }),
    ),
  ),
);

function wildcardOrList(field: string, noun: string, items: Schema, maxItems: number): Schema {
  const wildcardRule = {
    [`${field} cannot contain '*' alongside other ${noun}`]: "size(self) < 2 || !('*' in self)",
  };
  return list(items, maxItems, { ...asSet, ...rules(wildcardRule) });
}

/** Maps each filter type to the name and schema of its field. */
const filters = {
  RequestHeaderModifier: ["requestHeaderModifier", headerChanges],
  ResponseHeaderModifier: ["responseHeaderModifier", headerChanges],
  RequestMirror: [
    "requestMirror",
    object(
      {
        "backendRef!": object(service, needsPort),
        percent: integer(0, 100),
        fraction: object(
          { "numerator!": integer(0), denominator: integer(1, undefined, { default: 100 }) },
          rules({
            "numerator must be less than or equal to denominator": "self.numerator <= self.denominator",
          }),
        ),
      },
      rules({
        "Only one of percent or fraction may be specified in HTTPRequestMirrorFilter":
          "!has(self.percent) || !has(self.fraction)",
      }),
    ),
  ],
  ExtensionRef: ["extensionRef", object(localReference)],
  RequestRedirect: [
    "requestRedirect",
    object({
      scheme: oneOf("http https"),
      hostname: domainName,
      port,
      path: pathModifier,
      statusCode: { type: "integer", enum: [301, 302, 303, 307, 308], default: 302 },
    }),
  ],
  URLRewrite: ["urlRewrite", object({ hostname: domainName, path: pathModifier })],
  CORS: [
    "cors",
    object({
      allowOrigins: wildcardOrList(
        "AllowOrigins",
        "origins",
        text(1, 253, String.raw`^(\*|https?://((\*\.)?([a-zA-Z0-9-]+\.)*[a-zA-Z0-9-]+|\*)(:[0-9]{1,5})?)$`),
        64,
      ),
      allowMethods: wildcardOrList("AllowMethods", "methods", oneOf(`${methods} *`), 9),
      allowHeaders: wildcardOrList("AllowHeaders", "methods", headerName, 64),
      exposeHeaders: list(headerName, 64, asSet),
      allowCredentials: { type: "boolean" },
      maxAge: integer(1, undefined, { default: 5 }),
    }),
  ],
} satisfies Record<string, [string, Schema]>;

type FilterType = keyof typeof filters;

const common: FilterType[] = [
  "RequestHeaderModifier",
  "ResponseHeaderModifier",
  "RequestMirror",
  "ExtensionRef",
];
export const grpcFilters = filtersOf(common, {});
export const httpFilters = filtersOf([...common, "RequestRedirect", "URLRewrite", "CORS"], {
  "May specify either httpRouteFilterRequestRedirect or httpRouteFilterRequestRewrite, but not both":
    "!self.exists(a, a.type == 'RequestRedirect') || !self.exists(a, a.type == 'URLRewrite')",
});

function filtersOf(types: FilterType[], listRules: Record<string, string>): Schema {
  const fieldRules = types.flatMap((type) => {
    const [field] = filters[type];
    return [
      [
        `filter.${field} must be nil if the filter.type is not ${type}`,
        `self.type == '${type}' || !has(self.${field})`,
      ],
      [
        `filter.${field} must be specified for ${type} filter.type`,
        `self.type != '${type}' || has(self.${field})`,
      ],
    ];
  });
  const uniquenessRules = types
    .filter((type) => type !== "RequestMirror" && type !== "ExtensionRef")
    .map((type) => [`${type} filter cannot be repeated`, `size(self.filter(a, a.type == '${type}')) < 2`]);
  const fields = {
    "type!": oneOf(types.join(" ")),
    ...Object.fromEntries(types.map((type) => filters[type])),
  };
  return list(object(fields, rules(Object.fromEntries(fieldRules))), 16, {
    description: "Filters are applied in the order listed.",
    ...rules({ ...listRules, ...Object.fromEntries(uniquenessRules) }),
  });
}
