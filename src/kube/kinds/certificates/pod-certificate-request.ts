/**
 * Defines PodCertificateRequest (certificates.k8s.io/v1). Kind definitions cannot use cryptography, so the API server adds
 * the checks of the key and of the issued certificate (`apiserver/server/certificates`).
 */
import type { PodCertificateRequest } from "#kube/kinds/types/certificates-v1.d.ts";
import { fieldOf, formatLabels, nameColumn, text } from "../columns.ts";
import { conditionErrors } from "../conditions.ts";
import { deepEqual } from "../equality.ts";
import { type FieldError, invalid, notSupported, omittedValue, tooLong } from "../field-error.ts";
import { goPrinted } from "../go/go-print.ts";
import { defineKind } from "../kind.ts";
import { byteLength } from "../metadata.ts";
import { dnsSubdomainErrors } from "../names.ts";
import { statusSubresource, withStatus } from "../strategy.ts";
import { maxLifetimeSeconds, minLifetimeSeconds, signerErrors, userAnnotationErrors } from "./signers.ts";

const schemaName = "io.k8s.api.certificates.v1.PodCertificateRequest";
const specName = "certificates.v1.PodCertificateRequestSpec";
const outcomes = ["Issued", "Denied", "Failed"];
const maxUidBytes = 128;

export const podCertificateRequest = defineKind<PodCertificateRequest>({
  group: "certificates.k8s.io",
  version: "v1",
  kind: "PodCertificateRequest",
  plural: "podcertificaterequests",
  namespaced: true,
  schemaName,
  unconditionalUpdate: false,
  metadataChecks: ["ValidateObjectMetaUpdate"],
  ...withStatus<PodCertificateRequest>(schemaName, { generation: false }),
  applyDefaults({ spec }) {
    spec.maxExpirationSeconds ??= 86_400;
  },
  validate,
  validateUpdate: ({ spec }, old) =>
    deepEqual(spec, old.spec)
      ? []
      : [invalid("spec", goPrinted("PodCertificateRequestSpec", spec), "field is immutable")],
  subresources: {
    status: statusSubresource<PodCertificateRequest>({
      keepMetadata: "written",
      validateUpdate: validateStatus,
    }),
  },
  fieldSelectors: {
    "spec.signerName": ({ spec }) => spec.signerName,
    "spec.podName": ({ spec }) => spec.podName,
    "spec.nodeName": ({ spec }) => spec.nodeName,
  },
  columns: [
    nameColumn,
    text("PodName", fieldOf(specName, "podName"), ({ spec }) => spec.podName),
    text(
      "ServiceAccountName",
      fieldOf(specName, "serviceAccountName"),
      ({ spec }) => spec.serviceAccountName,
    ),
    text("NodeName", fieldOf(specName, "nodeName"), ({ spec }) => spec.nodeName),
    text("SignerName", fieldOf(specName, "signerName"), ({ spec }) => spec.signerName),
    text("State", "Is the request Pending, Issued, Denied, or Failed?", stateOf),
    text("UnverifiedUserAnnotations", fieldOf(specName, "unverifiedUserAnnotations"), ({ spec }) =>
      formatLabels(spec.unverifiedUserAnnotations),
    ),
  ],
});

/** A valid request has at most one condition. */
export function stateOf({ status }: PodCertificateRequest): string {
  return status?.conditions?.[0]?.type ?? "Pending";
}

function validate({ spec }: PodCertificateRequest): FieldError[] {
  const errors = [
    ...signerErrors(spec.signerName),
    ...userAnnotationErrors(spec.unverifiedUserAnnotations, "spec.unverifiedUserAnnotations"),
  ];
  for (const subject of ["pod", "serviceAccount", "node"] as const) {
    const [name, uid] = [spec[`${subject}Name`], spec[`${subject}UID`]];
    errors.push(...dnsSubdomainErrors(name).map((each) => invalid(`spec.${subject}Name`, name, each)));
    if (uid === "") errors.push(invalid(`spec.${subject}UID`, uid, "must not be empty"));
    if (byteLength(uid) > maxUidBytes) errors.push(tooLong(`spec.${subject}UID`, maxUidBytes));
  }
  const [seconds = 0, limit] = [spec.maxExpirationSeconds, maxLifetimeSeconds(spec.signerName)];
  if (seconds < minLifetimeSeconds || seconds > limit)
    errors.push(
      invalid("spec.maxExpirationSeconds", seconds, `must be in the range [${minLifetimeSeconds}, ${limit}]`),
    );
  // Upstream's message also names the fields of the beta API.
  if (!spec.stubPKCS10Request)
    errors.push(
      invalid(
        "spec",
        omittedValue,
        "exactly one of (stubPKCS10Request) or (pkixPublicKey, proofOfPossession) must be set",
      ),
    );
  return errors;
}

/** A signer sets the status once, and the status is then immutable. */
function validateStatus(object: PodCertificateRequest, old: PodCertificateRequest): FieldError[] {
  const { conditions, ...certificate } = object.status ?? {};
  const errors = [...outcomeErrors(object), ...conditionErrors(conditions, "status.conditions")];
  if (errors.length > 0 || deepEqual(object.status ?? {}, old.status ?? {})) return errors;
  const refuse = (detail: string): FieldError[] => [invalid("status", omittedValue, detail)];
  if (stateOf(old) !== "Pending")
    return refuse("immutable after PodCertificateRequest is issued, denied, or failed");
  if (stateOf(object) === "Pending")
    return refuse('status is immutable unless transitioning to "Issued", "Denied", or "Failed"');
  if (stateOf(object) !== "Issued" && Object.values(certificate).some(Boolean))
    return refuse(
      "non-condition status fields must be empty when denying or failing the PodCertificateRequest",
    );
  return [];
}

function outcomeErrors({ status }: PodCertificateRequest): FieldError[] {
  const conditions = status?.conditions ?? [];
  const first = conditions.findIndex(({ type }) => outcomes.includes(type));
  return conditions.flatMap(({ type, status: value }, index) => {
    // Upstream has a dot before the index.
    const path = `status.conditions.[${index}]`;
    if (!outcomes.includes(type)) return [notSupported(`${path}.type`, type, outcomes)];
    const detail = 'There may be at most one condition with type "Issued", "Denied", or "Failed"';
    return [
      ...(index === first ? [] : [invalid(`${path}.type`, type, detail)]),
      ...(value === "True" ? [] : [notSupported(`${path}.status`, value, ["True"])]),
    ];
  });
}
