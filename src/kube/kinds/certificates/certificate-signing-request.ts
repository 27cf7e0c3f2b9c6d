/**
 * Defines CertificateSigningRequest (certificates.k8s.io/v1). The requester fields are set from the authenticated user.
 */
import type {
  CertificateSigningRequest,
  CertificateSigningRequestCondition,
} from "#kube/kinds/types/certificates-v1.d.ts";
import { ageColumn, fieldOf, nameColumn, text } from "../columns.ts";
import { copyOf } from "../equality.ts";
import {
  type FieldError,
  duplicate,
  forbidden,
  invalid,
  notSupported,
  required,
  tightened,
} from "../field-error.ts";
import { defineKind } from "../kind.ts";
import { parsePemBlocks } from "../core/key-pair.ts";
import { decodeBase64 } from "../core/secret.ts";
import { keepField, objectVerbs, statusSubresource, withStatus } from "../strategy.ts";
import { formatDuration } from "../time.ts";
import { signerErrors } from "./signers.ts";

const schemaName = "io.k8s.api.certificates.v1.CertificateSigningRequest";
const status = withStatus<CertificateSigningRequest>(schemaName, { generation: false });

const legacySigner = "kubernetes.io/legacy-unknown";
const usages = [
  "any",
  "cert sign",
  "client auth",
  "code signing",
  "content commitment",
  "crl sign",
  "data encipherment",
  "decipher only",
  "digital signature",
  "email protection",
  "encipher only",
  "ipsec end system",
  "ipsec tunnel",
  "ipsec user",
  "key agreement",
  "key encipherment",
  "microsoft sgc",
  "netscape sgc",
  "ocsp signing",
  "s/mime",
  "server auth",
  "signing",
  "timestamping",
];

export const certificateSigningRequest = defineKind<CertificateSigningRequest>({
  group: "certificates.k8s.io",
  version: "v1",
  kind: "CertificateSigningRequest",
  plural: "certificatesigningrequests",
  shortNames: ["csr"],
  namespaced: false,
  validateName: () => [],
  schemaName,
  ...status,
  prepareCreate(object, context) {
    status.prepareCreate(object, context);
    object.spec.username = context.user.name;
    object.spec.groups = [...context.user.groups];
    object.spec.uid = context.user.uid ?? "";
    if (context.user.extra === undefined) delete object.spec.extra;
    else object.spec.extra = copyOf(context.user.extra) as Record<string, string[]>;
  },
  prepareUpdate(object, old) {
    object.spec = copyOf(old.spec);
    keepField(object, old, "status");
  },
  resetFields: ["spec", "status"],
  validate: (object) =>
    object.spec.signerName === legacySigner
      ? [
          invalid(
            "spec.signerName",
            legacySigner,
            "the legacy signerName is not allowed via this API version",
          ),
        ]
      : validateRequest(object),
  validateUpdate: validateRequest,
  subresources: {
    approval: {
      verbs: objectVerbs,
      hasTable: false,
      metadataChecks: ["ValidateObjectMetaUpdate", "ValidateObjectMeta"],
      resetFields: ["spec", "status.certificate"],
      /** The approval subresource can change the conditions, but not the spec or the certificate. */
      prepareUpdate(object, old, context) {
        const conditions = object.status?.conditions;
        object.spec = copyOf(old.spec);
        object.status = copyOf(old.status ?? {});
        if (conditions === undefined) delete object.status.conditions;
        else object.status.conditions = conditions;
        setConditionTimestamps(object, old, context.now);
      },
      validateUpdate: (object, old) => [
        ...validateRequest(object, old),
        ...removedConditionErrors(object, old),
      ],
    },
    status: {
      ...statusSubresource<CertificateSigningRequest>({
        metadataChecks: ["ValidateObjectMetaUpdate", "ValidateObjectMeta"],
      }),
      resetFields: ["spec", "status.conditions"],
      validateUpdate: (object, old) => [
        ...validateRequest(object, old),
        ...removedConditionErrors(object, old),
        ...decisions.flatMap((type) => decisionErrors(object, old, type)),
        ...(old.status?.certificate && object.status?.certificate !== old.status.certificate
          ? [forbidden("status.certificate", "updates may not modify existing certificate content")]
          : []),
      ],
      /** Only the approval subresource can change the Approved and Denied conditions. */
      prepareUpdate(object, old, context) {
        object.spec = copyOf(old.spec);
        for (const type of decisions) keepConditions(object, old, type);
        setConditionTimestamps(object, old, context.now);
      },
    },
  },
  fieldSelectors: { "spec.signerName": ({ spec }) => spec.signerName },
  columns: [
    nameColumn,
    ageColumn,
    text("SignerName", "The requested signer.", ({ spec }) => spec.signerName || "<none>"),
    text("Requestor", "The user who made the request.", ({ spec }) => spec.username ?? ""),
    text(
      "RequestedDuration",
      fieldOf("certificates.v1.CertificateSigningRequestSpec", "expirationSeconds"),
      ({ spec }) =>
        spec.expirationSeconds === undefined ? "<none>" : formatDuration(spec.expirationSeconds * 1000),
    ),
    text(
      "Condition",
      "Pending, Approved, Denied or Failed, and whether it was issued.",
      ({ status: state }) => {
        const hasCondition = (type: string): boolean =>
          state?.conditions?.some((each) => each.type === type) ?? false;
        const parts = [hasCondition("Denied") ? "Denied" : hasCondition("Approved") ? "Approved" : "Pending"];
        if (hasCondition("Failed")) parts.push("Failed");
        if (state?.certificate) parts.push("Issued");
        return parts.join(",");
      },
    ),
  ],
});

/** Returns the base64 content of the first PEM block of `spec.request`, if that block is a certificate request. */
export function requestBlockOf(request: string | null): string | undefined {
  const [block] = parsePemBlocks(decodeBase64(request ?? ""));
  return block?.type === "CERTIFICATE REQUEST" ? block.content : undefined;
}

const decisions = ["Approved", "Denied"];

function conditionsOf(
  { status: state }: CertificateSigningRequest,
  type: string,
): CertificateSigningRequestCondition[] {
  return (state?.conditions ?? []).filter((each) => each.type === type);
}

/** Replaces the submitted conditions of a type with the stored ones, if their number is unchanged. */
function keepConditions(
  object: CertificateSigningRequest,
  old: CertificateSigningRequest,
  type: string,
): void {
  const before = conditionsOf(old, type);
  if (object.status?.conditions === undefined || conditionsOf(object, type).length !== before.length) return;
  object.status.conditions = object.status.conditions.map((each) =>
    each.type === type ? copyOf(before.shift() ?? each) : each,
  );
}

function conditionErrors({ status: state }: CertificateSigningRequest): FieldError[] {
  const types: string[] = [];
  return (state?.conditions ?? []).flatMap(({ type, status: value }, index) => {
    const fieldPath = `status.conditions[${index}]`;
    const errors: FieldError[] = type === "" ? [required(`${fieldPath}.type`)] : [];
    const allowed = [...decisions, "Failed"].includes(type) ? ["True"] : ["False", "True", "Unknown"];
    if (value === "") errors.push(required(`${fieldPath}.status`));
    else if (!allowed.includes(value)) errors.push(notSupported(`${fieldPath}.status`, value, allowed));
    const other = decisions.find((each) => each !== type);
    if (decisions.includes(type) && types.includes(other ?? ""))
      errors.push(
        invalid("status.conditions", type, "Approved and Denied conditions are mutually exclusive"),
      );
    if (types.includes(type)) errors.push(duplicate(`${fieldPath}.type`, type));
    types.push(type);
    return errors;
  });
}

function removedConditionErrors(
  object: CertificateSigningRequest,
  old: CertificateSigningRequest,
): FieldError[] {
  return [...decisions, "Failed"]
    .filter((type) => conditionsOf(object, type).length < conditionsOf(old, type).length)
    .map((type) => forbidden("status.conditions", `updates may not remove a condition of type "${type}"`));
}

function decisionErrors(
  object: CertificateSigningRequest,
  old: CertificateSigningRequest,
  type: string,
): FieldError[] {
  return conditionsOf(object, type).length > conditionsOf(old, type).length
    ? [forbidden("status.conditions", `updates may not add a condition of type "${type}"`)]
    : [];
}

function setConditionTimestamps(
  object: CertificateSigningRequest,
  old: CertificateSigningRequest,
  now: string,
): void {
  for (const condition of object.status?.conditions ?? []) {
    const before = old.status?.conditions?.find((each) => each.type === condition.type);
    if (!condition.lastUpdateTime) condition.lastUpdateTime = now;
    if (!condition.lastTransitionTime)
      condition.lastTransitionTime =
        before?.status === condition.status && before.lastTransitionTime ? before.lastTransitionTime : now;
  }
}

/** An unchanged certificate is not validated again. */
function validateRequest(
  object: CertificateSigningRequest,
  old: CertificateSigningRequest = object,
): FieldError[] {
  const certificate = object.status?.certificate ?? "";
  return [
    ...specErrors(object.spec),
    ...conditionErrors(object),
    ...(certificate === old.status?.certificate ? [] : certificateErrors(certificate)),
  ];
}

function specErrors(spec: CertificateSigningRequest["spec"]): FieldError[] {
  const errors: FieldError[] = [];
  if (requestBlockOf(spec.request) === undefined)
    errors.push(
      ...tightened([invalid("spec.request", spec.request, "PEM block type must be CERTIFICATE REQUEST")]),
    );
  const requestedUsages = spec.usages ?? [];
  if (requestedUsages.length === 0) errors.push(required("spec.usages"));
  for (const [index, usage] of requestedUsages.entries())
    if (!usages.includes(usage)) errors.push(notSupported(`spec.usages[${index}]`, usage, usages));
  for (const [index, usage] of requestedUsages.entries())
    if (requestedUsages.indexOf(usage) < index) errors.push(duplicate(`spec.usages[${index}]`, usage));
  errors.push(...signerErrors(spec.signerName));
  if (spec.expirationSeconds !== undefined && spec.expirationSeconds < 600)
    errors.push(
      invalid(
        "spec.expirationSeconds",
        spec.expirationSeconds,
        "may not specify a duration less than 600 seconds (10 minutes)",
      ),
    );
  return errors;
}

const pemBlocks = /-----BEGIN ([^-]+)-----\r?\n([^-]*)-----END \1-----/g;

/** Validates an issued certificate chain. It needs at least one PEM block, and all blocks must be certificates. */
function certificateErrors(encoded: string): FieldError[] {
  if (encoded === "") return [];
  const blocks = [...decodeBase64(encoded).matchAll(pemBlocks)];
  const problem =
    blocks.length === 0
      ? "must contain at least one CERTIFICATE PEM block"
      : blocks.map(([, type = "", body = ""]) => blockProblem(type, body)).find(Boolean);
  return problem === undefined ? [] : [invalid("status.certificate", "<certificate data>", problem)];
}

function blockProblem(type: string, body: string): string | undefined {
  if (type !== "CERTIFICATE") return `only CERTIFICATE PEM blocks are allowed, found ${JSON.stringify(type)}`;
  if (body.includes(":")) return "no PEM block headers are permitted";
  if (body.trim() === "") return "found CERTIFICATE PEM block containing 0 certificates";
  // A DER certificate starts with a SEQUENCE with a long-form length, which is "MI" in base64.
  return body.trimStart().startsWith("MI") ? undefined : "x509: malformed certificate";
}
