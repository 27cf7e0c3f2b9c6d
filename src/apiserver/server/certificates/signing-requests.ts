/** Verifies that a new request holds a PKCS #10 request (RFC 2986) that its own key has signed. */
import { constants, createPublicKey, verify } from "node:crypto";
import type { KeyObject } from "node:crypto";
import { requestBlockOf } from "#kube/kinds/certificates/certificate-signing-request.ts";
import { type FieldError, invalid, omittedValue, tooLong } from "#kube/kinds/field-error.ts";
import type { AnyKind } from "#kube/kinds/kind.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { CertificateSigningRequest } from "#kube/kinds/types/certificates-v1.d.ts";
import { decodeDer, derChildren, encodeDer } from "#lib/tls/certificate.ts";

/** The spec of a CertificateSigningRequest is immutable, so updates need no check. */
export function withRequestVerification(kind: AnyKind): AnyKind {
  return {
    ...kind,
    validate(object: KubeObject) {
      const { request } = (object as CertificateSigningRequest).spec;
      const block = requestBlockOf(request);
      const problem = block === undefined ? undefined : requestProblem(Buffer.from(block, "base64"));
      const errors = kind.validate?.(object) ?? [];
      return problem === undefined ? errors : [invalid("spec.request", request, problem), ...errors];
    },
  };
}

/** Validates the stub of a PodCertificateRequest, which is DER in base64. The kind reports a missing stub. */
export function stubErrors(stub: string | null): FieldError[] {
  if (!stub) return [];
  const der = Buffer.from(stub, "base64");
  if (der.length > maxStubBytes) return [tooLong(stubPath, maxStubBytes)];
  try {
    const error = stubKeyError(der);
    if (error !== undefined) return [error];
  } catch {
    return [invalid(stubPath, omittedValue, "must be a valid PKCS#10 CSR")];
  }
  return requestProblem(der) === undefined ? [] : [invalid(stubPath, omittedValue, "invalid signature")];
}

/** The stub must be valid. */
export function keyOfStub(stub: string): KeyObject {
  return keyOf(publicKeyInfoOf(Buffer.from(stub, "base64")));
}

type KeyType = "rsa" | "ec" | "ed25519";

/** The DER-encoded OIDs of the supported public keys. */
const keyTypes: Readonly<Record<string, KeyType>> = {
  "2a864886f70d010101": "rsa",
  "2a8648ce3d0201": "ec",
  "2b6570": "ed25519",
};
const rsaPss = "2a864886f70d01010a";
/** The digest of each DER-encoded OID: signature algorithms, and the digests that RSA-PSS names in its parameters. */
const digests: Readonly<Record<string, string | null>> = {
  "2a864886f70d010105": "sha1",
  "2a864886f70d01010b": "sha256",
  "2a864886f70d01010c": "sha384",
  "2a864886f70d01010d": "sha512",
  "2a8648ce3d0401": "sha1",
  "2a8648ce3d040302": "sha256",
  "2a8648ce3d040303": "sha384",
  "2a8648ce3d040304": "sha512",
  "2b6570": null,
  "608648016503040201": "sha256",
  "608648016503040202": "sha384",
  "608648016503040203": "sha512",
};
const failures: Readonly<Record<KeyType, string>> = {
  rsa: "crypto/rsa: verification error",
  ec: "x509: ECDSA verification failure",
  ed25519: "x509: Ed25519 verification failure",
};
const malformed = "x509: malformed certificate request";
const oidTag = 6;
const sequenceTag = 0x30;

const stubPath = "spec.stubPKCS10Request";
const maxStubBytes = 10 * 1024;
/** The DER-encoded OIDs of P-224, and of P-256, P-384 and P-521. */
const weakCurve = "2b81040021";
const curves = ["2a8648ce3d030107", "2b81040022", "2b81040023"];

/** Throws if the request is malformed. */
function stubKeyError(der: Buffer): FieldError | undefined {
  const info = publicKeyInfoOf(der);
  const [keyOid = "", curve = ""] = derChildren(decodeDer(info)[0]).map(({ bytes }) => bytes.toString("hex"));
  const keyType = keyTypes[keyOid];
  if (keyType === undefined)
    return invalid(
      stubPath,
      omittedValue,
      "unknown public key type; supported types are Ed25519, ECDSA, and RSA",
    );
  if (keyType === "ec" && curve === weakCurve)
    return invalid(stubPath, "curve P-224", "elliptic public keys must use curve P256, P384, or P521");
  if (keyType === "ec" && !curves.includes(curve)) throw new Error("unknown curve");
  const bits = Math.ceil((keyOf(info).asymmetricKeyDetails?.modulusLength ?? 0) / 8) * 8;
  if (keyType === "rsa" && bits !== 3072 && bits !== 4096)
    return invalid(stubPath, `${bits}-bit modulus`, "RSA keys must have modulus size 3072 or 4096");
  return undefined;
}

/** Returns the content of a request's SubjectPublicKeyInfo. Throws if the request has another structure. */
function publicKeyInfoOf(der: Buffer): Buffer {
  const outer = decodeDer(der);
  const parts = derChildren(outer[0]);
  const fields = derChildren(parts[0]);
  const tags = Buffer.from([...outer, ...parts, ...fields].map(({ tag }) => tag));
  // SEQUENCE { SEQUENCE, SEQUENCE, BIT STRING }, whose first part is { INTEGER, SEQUENCE, SEQUENCE, [0] }.
  if (outer.length > 1 || tags.toString("hex") !== "30303003023030a0") throw new Error(malformed);
  return fields[2]!.bytes;
}

function keyOf(info: Buffer): KeyObject {
  return createPublicKey({ key: encodeDer(sequenceTag, info), format: "der", type: "spki" });
}

function requestProblem(der: Buffer): string | undefined {
  try {
    const [request, trailing] = decodeDer(der);
    if (trailing !== undefined) return "asn1: syntax error: trailing data";
    const [signed, algorithm, signature] = derChildren(request);
    const [, , publicKey] = derChildren(signed);
    if (signed === undefined || publicKey === undefined || signature === undefined) return malformed;
    const [keyOid, curve] = derChildren(derChildren(publicKey)[0]);
    const [signatureOid, parameters] = derChildren(algorithm);
    const isPss = signatureOid?.bytes.toString("hex") === rsaPss;
    const [digestOid] = isPss ? derChildren(derChildren(derChildren(parameters)[0])[0]) : [signatureOid];
    const keyType = keyTypes[keyOid?.bytes.toString("hex") ?? ""];
    const digest = digests[digestOid?.bytes.toString("hex") ?? ""];
    // Other keys, and curves without a name, could dictate how long OpenSSL computes.
    if (keyType === undefined || digest === undefined || (keyType === "ec" && curve?.tag !== oidTag))
      return "x509: cannot verify signature: algorithm unimplemented";
    const key = keyOf(publicKey.bytes);
    const options = isPss ? { key, padding: constants.RSA_PKCS1_PSS_PADDING } : { key };
    // The first byte of a bit string counts its unused bits.
    const isSigned = verify(
      digest,
      encodeDer(sequenceTag, signed.bytes),
      options,
      signature.bytes.subarray(1),
    );
    return isSigned ? undefined : failures[keyType];
  } catch {
    return malformed;
  }
}
