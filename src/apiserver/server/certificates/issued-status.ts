/**
 * Validates the status with which a signer issues a PodCertificateRequest. A kubelet relies on the key and the times.
 * No signature is verified, because the API server does not know the signer's CA.
 */
import { minLifetimeSeconds } from "#kube/kinds/certificates/signers.ts";
import { type Block, parsePemBlocks } from "#kube/kinds/core/key-pair.ts";
import { type FieldError, invalid, required, tooLong } from "#kube/kinds/field-error.ts";
import type { PodCertificateRequest } from "#kube/kinds/types/certificates-v1.d.ts";
import { type Certificate, nameTags, parseDerCertificate } from "#lib/tls/certificate.ts";
import { isSameKey } from "#lib/tls/same-key.ts";
import { keyOfStub } from "./signing-requests.ts";

const chainPath = "status.certificateChain";
const maxChainBytes = 100 * 1024;
const maxClockSkewMs = 5 * 60_000;
const refreshMarginMs = 10 * 60_000;

export function issuedStatusErrors(request: PodCertificateRequest, nowMs: number): FieldError[] {
  const chain = request.status?.certificateChain ?? "";
  if (Buffer.byteLength(chain) > maxChainBytes) return [tooLong(chainPath, maxChainBytes)];
  const refuse = (detail: string): FieldError[] => [invalid(chainPath, chain, detail)];
  const [first, ...intermediates] = parsePemBlocks(chain);
  if (first === undefined) return refuse("issued certificate chain must contain at least one certificate");
  if (first.type !== "CERTIFICATE")
    return refuse("issued certificate chain must consist entirely of CERTIFICATE PEM blocks");
  const leaf = certificateOf(first);
  if (leaf === undefined) return refuse("leaf certificate does not parse as valid X.509");
  const errors = [
    ...nameErrors(leaf),
    ...(hasRequestedKey(leaf, request)
      ? missingTimeErrors(request)
      : refuse("leaf certificate was not issued to the requested public key")),
  ];
  if (errors.length > 0) return errors;
  const error = timeError(request, leaf, nowMs);
  if (error !== undefined) return [error];
  for (const block of intermediates) {
    // The misspelling is upstream's.
    if (block.type !== "CERTIFICATE")
      return refuse("issued certificate chain must consist entirely of CERTFICATE PEM blocks");
    if (certificateOf(block) === undefined)
      return refuse("intermediate certificate does not parse as valid X.509");
  }
  return [];
}

function certificateOf({ content }: Block): Certificate | undefined {
  return parseDerCertificate(Buffer.from(content, "base64"));
}

function hasRequestedKey({ x509 }: Certificate, { spec }: PodCertificateRequest): boolean {
  try {
    return isSameKey(x509.publicKey, keyOfStub(spec.stubPKCS10Request));
  } catch {
    // OpenSSL decodes a certificate's key on first use.
    return false;
  }
}

/** RFC 5322's addr-spec, without comments and obsolete forms. */
const dotAtom = /[\w!#$%&'*+/=?^`{|}~-]+(\.[\w!#$%&'*+/=?^`{|}~-]+)*/.source;
const emailAddress = new RegExp(`^(${dotAtom}|"([^"\\\\]|\\\\.)+")@(${dotAtom}|\\[[\\da-fA-F.:]+\\])$`);

function nameErrors({ alternativeNames }: Certificate): FieldError[] {
  const namesWith = (tag: number): string[] =>
    alternativeNames.filter((each) => each.tag === tag).map(({ bytes }) => bytes.toString("latin1"));
  const errors: FieldError[] = [];
  const refuse = (name: string, detail: string): number => errors.push(invalid(chainPath, name, detail));
  for (const name of namesWith(nameTags.dns)) {
    if (name === "") refuse(name, "leaf certificate should not contain empty DNSName");
    if (name.includes("..")) refuse(name, "leaf certificate's DNSName should not contain '..'");
    if (name.startsWith(".") || name.endsWith("."))
      refuse(name, "leaf certificate's DNSName should not start or end with '.'");
  }
  for (const name of namesWith(nameTags.email))
    if (!emailAddress.test(name)) refuse(name, "leaf certificate should not contain invalid EmailAddress");
  return errors;
}

function missingTimeErrors({ status = {} }: PodCertificateRequest): FieldError[] {
  const consistent = "must be present and consistent with the issued certificate";
  return [
    status.notBefore ? [] : required("status.notBefore", consistent),
    status.notAfter ? [] : required("status.notAfter", consistent),
    status.beginRefreshAt
      ? []
      : required(
          "status.beginRefreshAt",
          "must be present and in the range [notbefore+10min, notafter-10min]",
        ),
  ].flat();
}

function timeError(
  { spec, status = {} }: PodCertificateRequest,
  { x509 }: Certificate,
  nowMs: number,
): FieldError | undefined {
  const startMs = Date.parse(status.notBefore!);
  const refreshMs = Date.parse(status.beginRefreshAt!);
  const endMs = Date.parse(status.notAfter!);
  const refuse = (field: "notBefore" | "beginRefreshAt" | "notAfter", detail: string): FieldError =>
    invalid(`status.${field}`, status[field], detail);
  const refuseLifetime = (bound: string): FieldError =>
    invalid(chainPath, (endMs - startMs) * 1e6, `leaf certificate lifetime must be ${bound}`);
  if (startMs !== x509.validFromDate.getTime())
    return refuse("notBefore", "must be set to the NotBefore time encoded in the leaf certificate");
  if (Math.abs(startMs - nowMs) >= maxClockSkewMs)
    return refuse("notBefore", "must be set to within 5 minutes of kube-apiserver's current time");
  if (endMs !== x509.validToDate.getTime())
    return refuse("notAfter", "must be set to the NotAfter time encoded in the leaf certificate");
  if (endMs - startMs < minLifetimeSeconds * 1000) return refuseLifetime(">= 1 hour");
  if (endMs - startMs > spec.maxExpirationSeconds! * 1000)
    return refuseLifetime(`<= spec.maxExpirationSeconds (${spec.maxExpirationSeconds})`);
  if (refreshMs < startMs + refreshMarginMs)
    return refuse("beginRefreshAt", "must be at least 10 minutes after status.notBefore");
  if (refreshMs > endMs - refreshMarginMs)
    return refuse("beginRefreshAt", "must be at least 10 minutes before status.notAfter");
  return undefined;
}
