/**
 * Admission plugins for certificates.k8s.io. CertificateSubjectRestriction rejects client certificates for system:masters.
 * The others check that the user may approve, sign or attest for the signer.
 */
import { resourceAttributes } from "#apiserver/auth/authorizer.ts";
import { deepEqual } from "#kube/kinds/equality.ts";
import type { Authorizer } from "#apiserver/auth/authorizer.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { forbidden, invalidError } from "#kube/kinds/field-error.ts";
import { goQuote } from "#kube/kinds/go/strconv.ts";
import type { HttpUser } from "#lib/base/http.ts";
import type {
  CertificateSigningRequest,
  ClusterTrustBundle,
  PodCertificateRequest,
} from "#kube/kinds/types/certificates-v1.d.ts";
import { guardedPart } from "./rbac-escalation.ts";
import { rejection } from "./rejection.ts";
import { subjectValues } from "./request-subject.ts";

const clientSigner = "kubernetes.io/kube-apiserver-client";
const masters = "system:masters";

export function certificateApproval(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "CertificateApproval",
    validate(request) {
      const isApproval =
        isSigningRequest(request) && request.operation === "UPDATE" && request.subresource === "approval";
      return isApproval ? checkSigner(authorizer, request, "approve") : undefined;
    },
  };
}

export function certificateSigning(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "CertificateSigning",
    validate(request) {
      if (!isSigningRequest(request) || request.operation !== "UPDATE" || request.subresource !== "status")
        return undefined;
      const before = (request.old as CertificateSigningRequest).status;
      const after = (request.object as CertificateSigningRequest).status;
      const isSame =
        (before?.certificate ?? "") === (after?.certificate ?? "") &&
        deepEqual(before?.conditions, after?.conditions);
      return isSame ? undefined : checkSigner(authorizer, request, "sign");
    },
  };
}

export function clusterTrustBundleAttest(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "ClusterTrustBundleAttest",
    validate(request) {
      const { object, old } = request;
      if (!isFor(request, "clustertrustbundles") || object === undefined) return undefined;
      const { signerName } = (object as ClusterTrustBundle).spec;
      if (!signerName || (old !== undefined && deepEqual(guardedPart(object), guardedPart(old))))
        return undefined;
      return requireSigner(authorizer, request.user, "attest", signerName, () =>
        rejection(request, `user not permitted to attest for signerName ${goQuote(signerName)}`),
      );
    },
  };
}

/** Upstream makes this check part of validation, so it fails with Invalid and cannot be disabled. */
export function podCertificateSigning(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "PodCertificateSigning",
    validate(request) {
      if (!isFor(request, "podcertificaterequests") || request.subresource !== "status") return undefined;
      const { user, name, resource, object } = request;
      const { spec, status } = request.old as PodCertificateRequest;
      if (deepEqual(status ?? {}, object?.["status"] ?? {})) return undefined;
      const detail = `User ${goQuote(user.name)} is not permitted to "sign" for signer ${goQuote(spec.signerName)}`;
      const { group, kind } = resource.kind;
      return requireSigner(authorizer, user, "sign", spec.signerName, () =>
        invalidError({ group, kind, name }, [forbidden("spec.signerName", detail)]),
      );
    },
  };
}

export const certificateSubjectRestriction: AdmissionPlugin = {
  name: "CertificateSubjectRestriction",
  validate(request) {
    if (!isSigningRequest(request) || request.operation !== "CREATE" || request.subresource !== "") return;
    const { spec } = request.object as CertificateSigningRequest;
    if (spec?.signerName !== clientSigner) return;
    const groups = subjectValues(spec.request ?? "", "organization");
    if (groups === undefined)
      throw rejection(
        request,
        "failed to parse CSR: the subject is malformed or has an unsupported encoding",
      );
    if (groups.includes(masters))
      throw rejection(request, `use of ${clientSigner} signer with ${masters} group is not allowed`);
  },
};

function isSigningRequest(request: AdmissionRequest): boolean {
  return isFor(request, "certificatesigningrequests");
}

function isFor({ resource: { kind } }: AdmissionRequest, plural: string): boolean {
  return kind.group === "certificates.k8s.io" && kind.plural === plural;
}

function checkSigner(
  authorizer: Authorizer,
  request: AdmissionRequest,
  verb: "approve" | "sign",
): Promise<void> {
  const signerName = (request.old as CertificateSigningRequest).spec?.signerName ?? "";
  const message = `user not permitted to ${verb} requests with signerName ${JSON.stringify(signerName)}`;
  return requireSigner(authorizer, request.user, verb, signerName, () => rejection(request, message));
}

/** Requires permission either for this signer or for all signers in its domain. */
async function requireSigner(
  authorizer: Authorizer,
  user: HttpUser,
  verb: "approve" | "sign" | "attest",
  signerName: string,
  refusal: () => Error,
): Promise<void> {
  const [domain = ""] = signerName.split("/");
  for (const name of [signerName, `${domain}/*`]) {
    const signer = { group: "certificates.k8s.io", version: "*", resource: "signers", name };
    if ((await authorizer.authorize(resourceAttributes(user, verb, signer))).allowed) return;
  }
  throw refusal();
}
