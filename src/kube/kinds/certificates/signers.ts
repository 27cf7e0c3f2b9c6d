/** The rules for a signer's name and for what is requested from a signer, which several kinds and pods share. */
import { type FieldError, invalid, required, tooLong } from "../field-error.ts";
import { byteLength, sortedEntries } from "../metadata.ts";
import { dnsLabelErrors, dnsSubdomainErrors, nameRule, qualifiedNameErrors } from "../names.ts";

export const minLifetimeSeconds = 3600;
const maxAnnotationBytes = 256 * 1024;

/** Returns the longest lifetime that a pod may request: one day from Kubernetes' signers, and 91 days from others. */
export function maxLifetimeSeconds(signerName: string): number {
  return /^([^/]*\.)?kubernetes\.io(\/|$)/.test(signerName) ? 86_400 : 91 * 86_400;
}

/** Validates "example.com/signer-name": a domain with at least two labels, and a path that may contain dots. */
export function signerErrors(name: string, fieldPath = "spec.signerName"): FieldError[] {
  if (name === "") return [required(fieldPath)];
  const [domain = "", path = "", ...extra] = name.split("/");
  if (!name.includes("/") || extra.length > 0)
    return [
      invalid(
        fieldPath,
        name,
        "must be a fully qualified domain and path of the form 'example.com/signer-name'",
      ),
    ];
  return [
    ...(domain.length > 253 ? [tooLong(fieldPath, 253)] : []),
    ...labelErrors(domain, dnsLabelErrors, fieldPath),
    ...(domain.includes(".")
      ? []
      : [invalid(fieldPath, domain, "should be a domain with at least two segments separated by dots")]),
    ...labelErrors(path, dnsSubdomainErrors, fieldPath),
    ...(name.length > 571 ? [tooLong(fieldPath, 571)] : []),
  ];
}

/** The name of a ClusterTrustBundle starts with its signer's name, so that no signer can take the names of another. */
export function bundleNameErrors(name: string, signerName: string, isPrefix = false): string[] {
  const prefix = signerName === "" ? "" : `${signerName.replaceAll("/", ":")}:`;
  if (signerName === "" && name.includes(":"))
    return ['ClusterTrustBundle without signer name must not have ":" in its name'];
  if (!name.startsWith(prefix))
    return [`ClusterTrustBundle for signerName ${signerName} must be named with prefix ${prefix}`];
  return nameRule(dnsSubdomainErrors)(name.slice(prefix.length), isPrefix);
}

/** Validates the annotations that a pod passes to its signer. Keys are checked in lower case. */
export function userAnnotationErrors(
  annotations: Readonly<Record<string, string>> | undefined,
  fieldPath: string,
): FieldError[] {
  const entries = sortedEntries(annotations);
  const errors = entries.flatMap(([original]) => {
    const key = original.toLowerCase();
    if (key === "") return [required(fieldPath)];
    const problems = qualifiedNameErrors(key);
    if (problems.length === 0 && !key.includes("/"))
      problems.push('must be a domain-prefixed key (such as "acme.io/foo")');
    return problems.map((each) => invalid(fieldPath, key, each));
  });
  const bytes = entries.reduce((sum, [key, value]) => sum + byteLength(key) + byteLength(value), 0);
  return bytes > maxAnnotationBytes ? [...errors, tooLong(fieldPath, maxAnnotationBytes)] : errors;
}

/** Returns the errors of the first invalid dot-separated label. */
function labelErrors(text: string, check: (label: string) => string[], fieldPath: string): FieldError[] {
  const invalidLabel = text.split(".").find((each) => check(each).length > 0);
  if (invalidLabel === undefined) return [];
  return check(invalidLabel).map((each) =>
    invalid(fieldPath, text, `validating label ${JSON.stringify(invalidLabel)}: ${each}`),
  );
}
