/**
 * Defines ClusterTrustBundle (certificates.k8s.io/v1). Kind definitions cannot use cryptography, so the API server adds
 * the check of the certificates (`apiserver/server/certificates`).
 */
import type { ClusterTrustBundle } from "#kube/kinds/types/certificates-v1.d.ts";
import { fieldOf, nameColumn, orNone, text } from "../columns.ts";
import { type FieldError, invalid } from "../field-error.ts";
import { defineKind } from "../kind.ts";
import { bundleNameErrors, signerErrors } from "./signers.ts";

export const clusterTrustBundle = defineKind<ClusterTrustBundle>({
  group: "certificates.k8s.io",
  version: "v1",
  kind: "ClusterTrustBundle",
  plural: "clustertrustbundles",
  namespaced: false,
  schemaName: "io.k8s.api.certificates.v1.ClusterTrustBundle",
  unconditionalUpdate: false,
  metadataChecks: ["ValidateObjectMeta", "ValidateObjectMetaUpdate"],
  validateName: (name, isPrefix, object) => bundleNameErrors(name, signerOf(object), isPrefix),
  validate,
  validateUpdate: (object, old) => [
    ...validate(object),
    ...(signerOf(object) === signerOf(old)
      ? []
      : [invalid("spec.signerName", signerOf(object), "field is immutable")]),
  ],
  fieldSelectors: { "spec.signerName": signerOf },
  columns: [
    nameColumn,
    text("SignerName", fieldOf("certificates.v1.ClusterTrustBundleSpec", "signerName"), ({ spec }) =>
      orNone(spec.signerName),
    ),
  ],
});

function signerOf({ spec }: ClusterTrustBundle): string {
  return spec.signerName ?? "";
}

function validate({ spec: { signerName } }: ClusterTrustBundle): FieldError[] {
  return signerName ? signerErrors(signerName) : [];
}
