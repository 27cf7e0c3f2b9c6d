/**
 * The X.509 operations that Node.js does not provide: creating CAs, certificates and PKCS#10 requests, and parsing
 * requests. Generated keys are ECDSA P-256, and keys and certificates are PEM strings. This module runs in a child
 * process (see `certificates.ts`), so arguments and results must be plain data.
 */
import "reflect-metadata";
import { createPrivateKey, createPublicKey, KeyObject, randomBytes, webcrypto } from "node:crypto";
import { isIP } from "node:net";
import * as x509 from "@peculiar/x509";
import { StatusError } from "#lib/base/errors.ts";
import { earliestTimeMs } from "#cluster/state/clock-problems.ts";

const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;
/** By Node's name for the curve or the key type. */
const signingAlgorithms: Readonly<Record<string, SigningAlgorithm>> = {
  prime256v1: algorithm,
  secp384r1: { name: "ECDSA", namedCurve: "P-384", hash: "SHA-384" },
  secp521r1: { name: "ECDSA", namedCurve: "P-521", hash: "SHA-512" },
  rsa: { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256" },
  ed25519: { name: "Ed25519" },
};
const dayMs = 24 * 60 * 60 * 1000;
/** Certificates are backdated by this much to tolerate clock skew between nodes. */
const clockSkewMs = 5 * 60 * 1000;
/** A CA's validity must not depend on the clock being correct at its creation. */
const authorityBackdateMs = 30 * dayMs;

let lastIssuer: (KeyAndCertificate & { parsed: Promise<Issuer> }) | undefined;

/** Creates a self-signed CA. Generates a key unless one is given. */
export async function createAuthority(
  commonName: string,
  validDays: number,
  key?: string,
  notBeforeMs = Math.max(0, Math.min(Date.now() - authorityBackdateMs, earliestTimeMs)),
): Promise<KeyAndCertificate> {
  const keys = key === undefined ? await generateKeys() : importKeys(key);
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    serialNumber: randomBytes(16).toString("hex"),
    name: [{ CN: [commonName] }],
    notBefore: new Date(notBeforeMs),
    notAfter: new Date(Date.now() + validDays * dayMs),
    signingAlgorithm: algorithm,
    keys,
    extensions: [
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(
        x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign | x509.KeyUsageFlags.digitalSignature,
        true,
      ),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { key: await exportKey(keys.privateKey), certificate: certificate.toString("pem") + "\n" };
}

/** Returns a second certificate for the CA `certificatePem`, with `authority` as its issuer. */
export async function crossSign(authority: KeyAndCertificate, certificatePem: string): Promise<string> {
  const issuer = await issuerOf(authority);
  const { subject, notBefore, notAfter, publicKey, extensions } = new x509.X509Certificate(certificatePem);
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: randomBytes(16).toString("hex"),
    subject,
    issuer: issuer.subject,
    notBefore,
    notAfter,
    signingAlgorithm: algorithm,
    publicKey,
    signingKey: issuer.signingKey,
    extensions: [...extensions, issuer.keyIdentifier],
  });
  return certificate.toString("pem") + "\n";
}

/** Generates a key and a certificate signed by the CA. */
export async function issue(
  authority: KeyAndCertificate,
  request: CertificateRequest,
  nowMs = Date.now(),
): Promise<KeyAndCertificate> {
  const keys = await generateKeys();
  return {
    key: await exportKey(keys.privateKey),
    certificate: await sign(authority, keys.publicKey, request, nowMs),
  };
}

/**
 * Signs a PKCS#10 request (PEM). The subject and hosts come from `request`, never from `requestPem`, which only proves
 * that the requester holds the key.
 */
export async function signRequest(
  authority: KeyAndCertificate,
  requestPem: string,
  request: CertificateRequest,
  nowMs = Date.now(),
): Promise<string> {
  const parsed = parseRequest(requestPem);
  if (!(await parsed.verify()))
    throw new StatusError("BadRequest", "the certificate request is not signed by its own key");
  return sign(authority, await parsed.publicKey.export(), request, nowMs);
}

/** Certifies a public key (PEM). The caller has authenticated the requester. */
export async function signPublicKey(
  authority: KeyAndCertificate,
  publicKeyPem: string,
  request: CertificateRequest,
  nowMs: number,
): Promise<string> {
  return sign(authority, await new x509.PublicKey(publicKeyPem).export(), request, nowMs);
}

/** Generates a key and a PKCS#10 request for it. The common name may be empty if there are DNS names. */
export async function createRequest(
  commonName: string,
  dnsNames: readonly string[] = [],
): Promise<{ key: string; request: string }> {
  const keys = await generateKeys();
  return { key: await exportKey(keys.privateKey), request: await buildRequest(commonName, keys, dnsNames) };
}

/** Creates a PKCS#10 request without a subject for an existing ECDSA, RSA or Ed25519 key. */
export async function requestForKey(key: string): Promise<string> {
  return buildRequest("", importKeys(key));
}

/** Returns the subject and SANs of the request in a CertificateSigningRequest. */
export async function readRequest(pem: string): Promise<RequestedSubject> {
  const parsed = parseRequest(pem);
  const sansOfType = (type: string): string[] =>
    (findSanExtension(parsed)?.names.items ?? [])
      .filter((each) => each.type === type)
      .map((each) => each.value);
  return {
    commonName: parsed.subjectName.getField("CN").at(-1) ?? "",
    organizations: parsed.subjectName.getField("O"),
    dnsNames: sansOfType("dns"),
    ipAddresses: sansOfType("ip"),
    emailAddresses: sansOfType("email"),
    uris: sansOfType("url"),
  };
}

/**
 * Signs a request with the subject and SANs that it contains. `usages` takes the values of the Certificates API, such
 * as "digital signature" and "client auth".
 */
export async function signAsRequested(
  authority: KeyAndCertificate,
  request: { pem: string; usages: readonly string[]; validSeconds: number },
): Promise<string> {
  const parsed = parseRequest(request.pem);
  if (!(await parsed.verify()))
    throw new StatusError("BadRequest", "the certificate request is not signed by its own key");
  const names = findSanExtension(parsed);
  const issuer = await issuerOf(authority);
  const nowMs = Date.now();
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: randomBytes(16).toString("hex"),
    subject: parsed.subjectName,
    issuer: issuer.subject,
    notBefore: new Date(nowMs - clockSkewMs),
    notAfter: new Date(Math.min(nowMs + request.validSeconds * 1000, issuer.notAfter.getTime())),
    signingAlgorithm: algorithm,
    publicKey: parsed.publicKey,
    signingKey: issuer.signingKey,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      ...usageExtensions(request.usages),
      issuer.keyIdentifier,
      ...(names === undefined ? [] : [names]),
    ],
  });
  return `${certificate.toString("pem")}\n`;
}

/** Takes only the public key from the request (base64 DER), whose signature the API server has verified. */
export async function signWorkload(
  authority: KeyAndCertificate,
  request: string,
  { commonName, uri, dnsNames, notBeforeMs, notAfterMs }: WorkloadCertificate,
): Promise<string> {
  const { publicKey } = parseRequest(request);
  const issuer = await issuerOf(authority);
  const isRsa = publicKey.algorithm.name.startsWith("RSA");
  const usages = ["digital signature", ...(isRsa ? ["key encipherment"] : []), "client auth", "server auth"];
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: randomBytes(16).toString("hex"),
    subject: [{ CN: [commonName] }],
    issuer: issuer.subject,
    notBefore: new Date(notBeforeMs),
    notAfter: new Date(notAfterMs),
    signingAlgorithm: algorithm,
    publicKey,
    signingKey: issuer.signingKey,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      ...usageExtensions(usages),
      issuer.keyIdentifier,
      new x509.SubjectAlternativeNameExtension([
        { type: "url", value: uri },
        ...dnsNames.map((value) => ({ type: "dns" as const, value })),
      ]),
    ],
  });
  return `${certificate.toString("pem")}\n`;
}

function parseRequest(pem: string): x509.Pkcs10CertificateRequest {
  try {
    return new x509.Pkcs10CertificateRequest(pem);
  } catch (cause) {
    throw new StatusError("BadRequest", "the certificate request is not a PEM-encoded PKCS#10 request", {
      cause,
    });
  }
}

async function buildRequest(
  commonName: string,
  keys: webcrypto.CryptoKeyPair,
  dnsNames: readonly string[] = [],
): Promise<string> {
  const names = dnsNames.map((value) => ({ type: "dns" as const, value }));
  const request = await x509.Pkcs10CertificateRequestGenerator.create({
    name: commonName === "" ? [] : [{ CN: [commonName] }],
    extensions: names.length > 0 ? [new x509.SubjectAlternativeNameExtension(names)] : [],
    keys,
    signingAlgorithm: signingAlgorithmOf(KeyObject.from(keys.privateKey)),
  });
  return request.toString("pem");
}

function findSanExtension(
  request: x509.Pkcs10CertificateRequest,
): x509.SubjectAlternativeNameExtension | undefined {
  return request.extensions.find((each) => each instanceof x509.SubjectAlternativeNameExtension);
}

function usageExtensions(usages: readonly string[]): x509.Extension[] {
  const { KeyUsageFlags, ExtendedKeyUsage } = x509;
  const flags =
    (usages.includes("digital signature") ? KeyUsageFlags.digitalSignature : 0) |
    (usages.includes("key encipherment") ? KeyUsageFlags.keyEncipherment : 0);
  const extended = [
    ...(usages.includes("client auth") ? [ExtendedKeyUsage.clientAuth] : []),
    ...(usages.includes("server auth") ? [ExtendedKeyUsage.serverAuth] : []),
  ];
  return [
    ...(flags === 0 ? [] : [new x509.KeyUsagesExtension(flags, true)]),
    ...(extended.length === 0 ? [] : [new x509.ExtendedKeyUsageExtension(extended)]),
  ];
}

async function sign(
  authority: KeyAndCertificate,
  publicKey: webcrypto.CryptoKey,
  request: CertificateRequest,
  nowMs: number,
): Promise<string> {
  const issuer = await issuerOf(authority);
  const usages = request.usages.map((usage) =>
    usage === "server" ? x509.ExtendedKeyUsage.serverAuth : x509.ExtendedKeyUsage.clientAuth,
  );
  const organizations = (request.organizations ?? []).map((O) => ({ O: [O] }));
  const units = (request.units ?? []).map((OU) => ({ OU: [OU] }));
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: randomBytes(16).toString("hex"),
    subject: [...organizations, ...units, { CN: [request.commonName] }],
    issuer: issuer.subject,
    // Start with the CA's validity. Otherwise, if this node's clock is ahead, other nodes would reject the certificate.
    notBefore: issuer.notBefore,
    notAfter: new Date(Math.min(nowMs + request.validDays * dayMs, issuer.notAfter.getTime())),
    signingAlgorithm: algorithm,
    publicKey,
    signingKey: issuer.signingKey,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(
        x509.KeyUsageFlags.digitalSignature | x509.KeyUsageFlags.keyEncipherment,
        true,
      ),
      new x509.ExtendedKeyUsageExtension(usages),
      issuer.keyIdentifier,
      ...(request.hosts.length === 0
        ? []
        : [
            new x509.SubjectAlternativeNameExtension(
              request.hosts.map((value) => ({
                type: isIP(value) === 0 ? ("dns" as const) : ("ip" as const),
                value,
              })),
            ),
          ]),
    ],
  });
  return certificate.toString("pem") + "\n";
}

/** Exports the key in SEC 1 format, the only EC key format that the widely used fabric8 Java client accepts. */
async function exportKey(key: webcrypto.CryptoKey): Promise<string> {
  const der = await webcrypto.subtle.exportKey("pkcs8", key);
  return createPrivateKey({ key: Buffer.from(der), format: "der", type: "pkcs8" })
    .export({ format: "pem", type: "sec1" })
    .toString();
}

function generateKeys(): Promise<webcrypto.CryptoKeyPair> {
  return webcrypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
}

function importKeys(key: string): webcrypto.CryptoKeyPair {
  const privateKey = createPrivateKey(key);
  const keyAlgorithm = signingAlgorithmOf(privateKey);
  return {
    privateKey: privateKey.toCryptoKey(keyAlgorithm, true, ["sign"]),
    publicKey: createPublicKey(key).toCryptoKey(keyAlgorithm, true, ["verify"]),
  };
}

function signingAlgorithmOf({
  asymmetricKeyType: type,
  asymmetricKeyDetails: details,
}: KeyObject): SigningAlgorithm {
  const found = signingAlgorithms[details?.namedCurve ?? type ?? ""];
  if (found === undefined) throw new Error(`unsupported key type ${details?.namedCurve ?? type}`);
  return found;
}

/** A node requests several certificates of one CA in a row, and parsing the CA is a third of the work for each. */
function issuerOf({ key, certificate }: KeyAndCertificate): Promise<Issuer> {
  if (lastIssuer?.key !== key || lastIssuer.certificate !== certificate)
    lastIssuer = { key, certificate, parsed: parseIssuer({ key, certificate }) };
  return lastIssuer.parsed;
}

async function parseIssuer(authority: KeyAndCertificate): Promise<Issuer> {
  const certificate = new x509.X509Certificate(authority.certificate);
  const { subject, notBefore, notAfter } = certificate;
  const signingKey = createPrivateKey(authority.key).toCryptoKey(algorithm, false, ["sign"]);
  const keyIdentifier = await x509.AuthorityKeyIdentifierExtension.create(certificate);
  return { subject, notBefore, notAfter, signingKey, keyIdentifier };
}

interface Issuer extends Pick<x509.X509Certificate, "subject" | "notBefore" | "notAfter"> {
  signingKey: webcrypto.CryptoKey;
  keyIdentifier: x509.AuthorityKeyIdentifierExtension;
}

interface SigningAlgorithm {
  name: string;
  namedCurve?: string;
  hash?: string;
}

export interface KeyAndCertificate {
  /** The PEM-encoded private key. */
  key: string;
  /** The PEM-encoded certificate. */
  certificate: string;
}

export interface CertificateRequest {
  commonName: string;
  organizations?: readonly string[];
  /** The subject's organizational units. */
  units?: readonly string[];
  /** The DNS and IP SANs. Empty for a client certificate. */
  hosts: readonly string[];
  usages: readonly ("server" | "client")[];
  validDays: number;
}

/** The contents of a certificate that a pod uses as a client and as a server. */
export interface WorkloadCertificate {
  commonName: string;
  uri: string;
  dnsNames: readonly string[];
  notBeforeMs: number;
  notAfterMs: number;
}

export interface RequestedSubject {
  commonName: string;
  organizations: string[];
  dnsNames: string[];
  ipAddresses: string[];
  emailAddresses: string[];
  uris: string[];
}
