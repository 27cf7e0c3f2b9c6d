/** Adds the validation that needs cryptography or a clock, which kind definitions cannot use, to certificates.k8s.io. */
import { certificateSigningRequest } from "#kube/kinds/certificates/certificate-signing-request.ts";
import { clusterTrustBundle } from "#kube/kinds/certificates/cluster-trust-bundle.ts";
import { podCertificateRequest, stateOf } from "#kube/kinds/certificates/pod-certificate-request.ts";
import type { AnyKind, KindDefinition } from "#kube/kinds/kind.ts";
import type { ClusterTrustBundle, PodCertificateRequest } from "#kube/kinds/types/certificates-v1.d.ts";
import type { Clock } from "#lib/base/ports.ts";
import { issuedStatusErrors } from "./issued-status.ts";
import { stubErrors, withRequestVerification } from "./signing-requests.ts";
import { trustAnchorErrors } from "./trust-anchors.ts";

/** Returns other kinds unchanged. */
export function withCertificateChecks(kind: AnyKind, clock: Clock): AnyKind {
  switch (kind.schemaName) {
    case certificateSigningRequest.schemaName:
      return withRequestVerification(kind);
    case clusterTrustBundle.schemaName:
      return withTrustAnchors(kind);
    case podCertificateRequest.schemaName:
      return withKeyChecks(kind, clock);
    default:
      return kind;
  }
}

function withTrustAnchors(kind: AnyKind): KindDefinition<ClusterTrustBundle> {
  return {
    ...kind,
    validate: (object) => [...kind.validate!(object), ...trustAnchorErrors(object.spec.trustBundle)],
    validateUpdate(object, old) {
      const { trustBundle } = object.spec;
      const added = trustBundle === old.spec.trustBundle ? [] : trustAnchorErrors(trustBundle);
      // They follow the errors that a new object would have, and precede that of a changed signer.
      return kind.validateUpdate!(object, old).toSpliced(kind.validate!(object).length, 0, ...added);
    },
  };
}

function withKeyChecks(kind: AnyKind, clock: Clock): KindDefinition<PodCertificateRequest> {
  const status = kind.subresources!["status"]!;
  return {
    ...kind,
    validate: (object) => [...kind.validate!(object), ...stubErrors(object.spec.stubPKCS10Request)],
    subresources: {
      status: {
        ...status,
        validateUpdate(object, old) {
          const errors = status.validateUpdate!(object, old);
          const isIssuing = errors.length === 0 && stateOf(old) === "Pending" && stateOf(object) === "Issued";
          return isIssuing ? issuedStatusErrors(object, clock.nowMs()) : errors;
        },
      },
    },
  };
}
