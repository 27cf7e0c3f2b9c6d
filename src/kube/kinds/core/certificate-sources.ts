/** Validates the `clusterTrustBundle` and `podCertificate` sources of a projected volume. */
import type { ClusterTrustBundleProjection, PodCertificateProjection } from "#kube/kinds/types/core-v1.d.ts";
import {
  bundleNameErrors,
  maxLifetimeSeconds,
  minLifetimeSeconds,
  signerErrors,
  userAnnotationErrors,
} from "../certificates/signers.ts";
import { type FieldError, invalid, notSupported, required } from "../field-error.ts";
import { goPrinted } from "../go/go-print.ts";
import { validateLabelSelector } from "../label-selector.ts";
import { localNonReservedPathErrors } from "../paths.ts";

/** Reserves a file's path in the volume. Returns an error if an earlier source has it. */
type ClaimPath = (file: string) => FieldError[];

const keyTypes = ["RSA3072", "RSA4096", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519"];
const pathFields = ["credentialBundlePath", "keyPath", "certificateChainPath"] as const;

export function trustBundleSourceErrors(
  source: ClusterTrustBundleProjection,
  path: string,
  claim: ClaimPath,
): FieldError[] {
  return [
    ...selectionErrors(source, path),
    ...(source.path ? [] : [required(`${path}.path`)]),
    ...localNonReservedPathErrors(source.path, `${path}.path`),
    ...claim(source.path),
  ];
}

export function podCertificateSourceErrors(
  source: PodCertificateProjection,
  path: string,
  claim: ClaimPath,
): FieldError[] {
  const { signerName = "", keyType = "", maxExpirationSeconds: seconds = minLifetimeSeconds } = source;
  const errors = [
    ...signerErrors(signerName, `${path}.signerName`),
    ...userAnnotationErrors(source.userAnnotations, `${path}.userAnnotations`),
  ];
  if (!keyTypes.includes(keyType)) errors.push(notSupported(`${path}.keyType`, keyType, keyTypes));
  const outOfRange = (bound: string): FieldError =>
    invalid(`${path}.maxExpirationSeconds`, seconds, `if provided, maxExpirationSeconds must be ${bound}`);
  if (seconds < minLifetimeSeconds) errors.push(outOfRange(`>= ${minLifetimeSeconds}`));
  if (seconds > maxLifetimeSeconds(signerName))
    errors.push(outOfRange(`<= ${maxLifetimeSeconds(signerName)}`));
  for (const field of pathFields) {
    const file = source[field];
    if (file) errors.push(...localNonReservedPathErrors(file, `${path}.${field}`), ...claim(file));
  }
  if (!pathFields.some((field) => source[field]))
    errors.push(
      required(path, "specify at least one of credentialBundlePath, keyPath, and certificateChainPath"),
    );
  return errors;
}

/** An empty name counts as set. */
function selectionErrors(source: ClusterTrustBundleProjection, path: string): FieldError[] {
  const { name, signerName, labelSelector } = source;
  if (name !== undefined && signerName !== undefined)
    return [
      invalid(
        path,
        goPrinted("ClusterTrustBundleProjection", source),
        "only one of name and signerName may be used",
      ),
    ];
  if (signerName !== undefined)
    return [
      ...(signerName === "" ? [required(`${path}.signerName`, "must be a valid signer name")] : []),
      ...signerErrors(signerName, `${path}.signerName`),
      ...validateLabelSelector(labelSelector, `${path}.labelSelector`),
    ];
  if (name === undefined) return [required(path, "either name or signerName must be specified")];
  const errors = name === "" ? [required(`${path}.name`, "must be a valid object name")] : [];
  const impliedSigner = name.slice(0, Math.max(name.lastIndexOf(":"), 0)).replaceAll(":", "/");
  for (const each of bundleNameErrors(name, impliedSigner))
    errors.push(invalid(`${path}.name`, name, `not a valid clustertrustbundlename: ${each}`));
  if (labelSelector !== undefined) {
    const detail = "labelSelector must be unset if name is specified";
    errors.push(invalid(`${path}.labelSelector`, goPrinted("LabelSelector", labelSelector), detail));
  }
  return errors;
}
