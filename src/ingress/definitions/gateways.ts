/**
 * Defines the CRD schemas of GatewayClass, Gateway, ReferenceGrant and BackendTLSPolicy. The validation messages match
 * upstream's.
 */
import { gatewayGroup } from "../plan/gateway-api.ts";
import {
  withDescription,
  fieldEquals,
  conditions,
  controller,
  domain,
  domainName,
  group,
  hostname,
  hostnamePattern,
  integer,
  keyedBy,
  kind,
  list,
  localReference,
  name,
  namespace,
  object,
  oneOf,
  port,
  prefixedPath,
  reference,
  rules,
  statusBy,
  text,
  textMap,
} from "./schema.ts";
import type { Schema } from "./schema.ts";

/** Returns a status schema whose conditions default to Pending until a controller sets them. */
function pendingStatus(types: string[], fields: Record<string, Schema>): Schema {
  const waiting = { status: "Unknown", reason: "Pending", message: "Waiting for controller" };
  const pending = types.map((type) => ({ type, ...waiting, lastTransitionTime: "1970-01-01T00:00:00Z" }));
  return object(
    { conditions: { ...conditions, default: pending }, ...fields },
    { default: { conditions: pending } },
  );
}

export const gatewayClass = {
  "spec!": object({
    "controllerName!": withDescription("The controller that manages the Gateways of this class.", {
      ...controller,
      ...rules({ "Value is immutable": "self == oldSelf" }),
    }),
    description: text(0, 64),
    parametersRef: object({ ...localReference, namespace }),
  }),
  status: pendingStatus(["Accepted"], {
    supportedFeatures: list(object({ "name!": { type: "string" } }), 64, keyedBy("name")),
  }),
};

const selector = object(
  {
    matchLabels: { type: "object", additionalProperties: { type: "string" } },
    matchExpressions: {
      type: "array",
      items: object({
        "key!": { type: "string" },
        "operator!": { type: "string" },
        values: { type: "array", items: { type: "string" } },
      }),
    },
  },
  { "x-kubernetes-map-type": "atomic" },
);
const routeKinds = list(object({ group: { ...group, default: gatewayGroup }, "kind!": kind }), 8);
const options = textMap(16, text(0, 4096));
const secretReference = object(reference("", "Secret"));

/** A protection of another Gateway API release. If the API server pruned it, the listener would be served without it. */
const unsupported = {
  type: "object",
  description: "Not supported. A Gateway with this field is not accepted.",
  "x-kubernetes-preserve-unknown-fields": true,
};

const listener = object({
  "name!": domainName,
  "port!": port,
  "protocol!": withDescription(
    "HTTP, HTTPS or TLS.",
    text(1, 255, `^[a-zA-Z0-9]([-a-zA-Z0-9]*[a-zA-Z0-9])?$|${domain}/[A-Za-z0-9]+$`),
  ),
  hostname: withDescription(
    "The hostname to match. Defaults to all hostnames. A wildcard matches one or more labels.",
    hostname,
  ),
  tls: object(
    {
      mode: oneOf("Terminate Passthrough", "Terminate"),
      certificateRefs: list(secretReference, 64),
      options,
      frontendValidation: unsupported,
    },
    rules({
      "certificateRefs or options must be specified when mode is Terminate":
        "self.mode != 'Terminate' || has(self.certificateRefs) && size(self.certificateRefs) > 0 || has(self.options) && size(self.options) > 0",
    }),
  ),
  filters: unsupported,
  allowedRoutes: object(
    {
      namespaces: object(
        { from: oneOf("All Selector Same", "Same"), selector },
        { default: { from: "Same" } },
      ),
      kinds: routeKinds,
    },
    {
      description: "The routes that may attach to this listener.",
      default: { namespaces: { from: "Same" } },
    },
  ),
});

const listenerRules = rules({
  "tls must not be specified for protocols ['HTTP', 'TCP', 'UDP']":
    "!self.exists(a, has(a.tls) && a.protocol in ['HTTP', 'TCP', 'UDP'])",
  "tls mode must be Terminate for protocol HTTPS":
    "!self.exists(a, a.protocol == 'HTTPS' && has(a.tls) && a.tls.mode != 'Terminate')",
  "tls mode must be set for protocol TLS": "!self.exists(a, a.protocol == 'TLS' && !has(a.tls))",
  "hostname must not be specified for protocols ['TCP', 'UDP']":
    "!self.exists(a, has(a.hostname) && a.protocol in ['TCP', 'UDP'])",
  "Listener name must be unique within the Gateway": "self.all(a, self.exists_one(b, a.name == b.name))",
  "Combination of port, protocol and hostname must be unique for each listener": `self.all(a, self.exists_one(b, a.port == b.port && a.protocol == b.protocol && ${fieldEquals("hostname")}))`,
});

const addressType = {
  ...text(1, 253, `^Hostname|IPAddress|NamedAddress|${prefixedPath}$`),
  default: "IPAddress",
};

/** An address whose value must match its type. `requirement` is the part of the message that differs in status. */
function address(valueField: Record<string, Schema>, requirement: string): Schema {
  const isIp = { enum: ["IPAddress"] };
  return object(
    { type: addressType, ...valueField },
    {
      oneOf: [
        { properties: { type: isIp, value: { anyOf: [{ format: "ipv4" }, { format: "ipv6" }] } } },
        { properties: { type: { not: isIp } } },
      ],
      ...rules({
        [`Hostname value must ${requirement} valid characters (matching ${hostnamePattern})`]: `self.type != 'Hostname' || !has(self.value) || self.value.matches(r"${hostnamePattern}")`,
      }),
    },
  );
}

const nameSegment = "([A-Za-z0-9][-A-Za-z0-9_.]{0,61})?[A-Za-z0-9]";

function withQualifiedKeys(noun: "Label" | "Annotation", map: Schema): Schema {
  return {
    ...map,
    ...rules({
      [`${noun} keys must be in the form of an optional DNS subdomain prefix followed by a required name segment of up to 63 characters.`]: `self.all(a, a.matches(r"^(${domain}/)?${nameSegment}$"))`,
      [`If specified, the ${noun.toLowerCase()} key's prefix must be a DNS subdomain not longer than 253 characters in total.`]:
        "self.all(a, size(a.split('/')[0]) < 253)",
    }),
  };
}

const clientValidation = object({
  validation: object({
    "caCertificateRefs!": list(object({ ...localReference, namespace }), 16, { minItems: 1 }),
    mode: oneOf("AllowValidOnly AllowInsecureFallback", "AllowValidOnly"),
  }),
});

export const gateway = {
  "spec!": object({
    "gatewayClassName!": name,
    "listeners!": list(listener, 64, { minItems: 1, ...keyedBy("name"), ...listenerRules }),
    addresses: list(address({ value: text(0, 253) }, "be empty or contain only"), 16, {
      description: "The addresses requested for the Gateway. If empty, the controller assigns addresses.",
      ...rules(
        Object.fromEntries(
          ["IPAddress", "Hostname"].map((type) => [
            `${type} values must be unique`,
            `self.all(a, a.type != '${type}' || !has(a.value) || self.exists_one(b, a.type == b.type && ${fieldEquals("value")}))`,
          ]),
        ),
      ),
    }),
    allowedListeners: object({
      namespaces: object(
        { from: oneOf("All Selector Same None", "None"), selector },
        { default: { from: "None" } },
      ),
    }),
    infrastructure: object({
      labels: withQualifiedKeys(
        "Label",
        textMap(8, text(0, 63, "^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$")),
      ),
      annotations: withQualifiedKeys("Annotation", options),
      parametersRef: object(localReference),
    }),
    tls: object({
      backend: object({ clientCertificateRef: secretReference }),
      frontend: object({
        "default!": clientValidation,
        perPort: list(object({ "port!": port, "tls!": clientValidation }), 64, {
          ...keyedBy("port"),
          ...rules({
            "Port for TLS configuration must be unique within the Gateway":
              "self.all(a, self.exists_one(b, a.port == b.port))",
          }),
        }),
      }),
    }),
  }),
  status: pendingStatus(["Accepted", "Programmed"], {
    addresses: list(address({ "value!": name }, "only contain"), 16),
    attachedListenerSets: integer(),
    listeners: list(
      object({
        "name!": domainName,
        "attachedRoutes!": integer(),
        supportedKinds: routeKinds,
        "conditions!": conditions,
      }),
      64,
      keyedBy("name"),
    ),
  }),
};

export const referenceGrant = {
  "spec!": object({
    "from!": list(object({ "group!": group, "kind!": kind, "namespace!": namespace }), 16, { minItems: 1 }),
    "to!": list(object({ "group!": group, "kind!": kind, name }), 16, { minItems: 1 }),
  }),
};

const sameTarget = "a.group == b.group && a.kind == b.kind && a.name == b.name";
const hasCaRefs = "has(self.caCertificateRefs) && size(self.caCertificateRefs) > 0";
const subjectAltName = object(
  { "type!": oneOf("Hostname URI"), hostname, uri: text(1, 253, "^[^:/?#]+://") },
  rules(
    Object.fromEntries(
      ["Hostname", "URI"].flatMap((type) => {
        const [isType, has] = [`self.type == '${type}'`, `has(self.${type.toLowerCase()})`];
        return [
          [
            `SubjectAltName element must contain ${type}, if Type is set to ${type}`,
            `!(${isType}) || ${has}`,
          ],
          [
            `SubjectAltName element must not contain ${type}, if Type is not set to ${type}`,
            `${isType} || !${has}`,
          ],
        ];
      }),
    ),
  ),
);

export const backendTlsPolicy = {
  "spec!": object({
    "targetRefs!": list(object({ ...localReference, sectionName: domainName }), 16, {
      description: "The Services to connect to with TLS. sectionName selects a single port.",
      minItems: 1,
      ...rules({
        "sectionName must be specified when targetRefs includes 2 or more references to the same target": `self.all(a, self.all(b, !(${sameTarget}) || has(a.sectionName) == has(b.sectionName)))`,
        "sectionName must be unique when targetRefs includes 2 or more references to the same target": `self.all(a, self.exists_one(b, ${sameTarget} && ${fieldEquals("sectionName")}))`,
      }),
    }),
    "validation!": object(
      {
        "hostname!": withDescription(
          "The hostname that is sent as SNI. The backend's certificate must match it.",
          domainName,
        ),
        caCertificateRefs: list(object(localReference), 8),
        wellKnownCACertificates: text(1, 253, `^(System|${domain}/${nameSegment})$`),
        subjectAltNames: list(subjectAltName, 5),
      },
      rules({
        "must not contain both CACertificateRefs and WellKnownCACertificates": `!(${hasCaRefs} && has(self.wellKnownCACertificates))`,
        "must specify either CACertificateRefs or WellKnownCACertificates": `${hasCaRefs} || has(self.wellKnownCACertificates)`,
      }),
    ),
    options,
  }),
  status: statusBy("ancestor", 16),
};
