/**
 * Describes the archives in `testdata/releases`, which `e2e/setup/record-release.ts` writes, and unpacks them. An archive
 * has the files of a lab's two hosts in `n1` (control plane) and `n2` (worker), a `backup`, and `objects.json`.
 */
import { createPrivateKey, createPublicKey, sign, X509Certificate } from "node:crypto";
import type { KeyObject } from "node:crypto";
import { globSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BitString, fromBER, GeneralizedTime, Sequence } from "asn1js";
import type { KubeObject } from "#kube/kinds/object.ts";
import { must, root } from "../harness/harness.ts";

export const archiveDir = join(root, "testdata/releases");
export const dataDir = "/var/lib/trivet";
export const [controlPlane, worker] = ["n1", "n2"];
export const namespace = "shop";
/** Both nodes have this image. Its only file is /stamp. */
export const shortImageName = "note:1";
/** The texts in the image, in the file `stamp` of the worker's volume, and in the Secret. */
export const stamps = { image: "in the image", volume: "in the volume", secret: "in the Secret" };

const certificatePattern = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
/** The position of the validity period in a TBSCertificate (RFC 5280). */
const validityIndex = 4;
const dayMs = 86_400_000;

/** The content of `objects.json`: each object as the release returned it, by its API path. */
export type RecordedObjects = Record<string, KubeObject>;

export function recordedReleases(): string[] {
  return readdirSync(archiveDir).map((name) => name.replace(/\.tar\.xz$/, ""));
}

export async function unpackRelease(version: string, directory: string): Promise<RecordedObjects> {
  mkdirSync(directory, { recursive: true });
  await must("tar", ["-xf", join(archiveDir, `${version}.tar.xz`), "-C", directory]);
  return JSON.parse(readFileSync(join(directory, "objects.json"), "utf8")) as RecordedObjects;
}

/**
 * Makes the certificates in these data directories valid from now on, so that the result of a test does not depend on
 * the date. Their keys, names and extensions stay. The first directory must have the CA keys.
 */
export function redateCertificates(...dataDirs: [string, ...string[]]): void {
  const keys = ["ca.key", "peer-ca.key"].map((name) =>
    createPrivateKey(readFileSync(join(dataDirs[0], "pki", name))),
  );
  const redated = new Map<string, string>();
  for (const file of globSync(dataDirs.map((each) => `${each}/pki/*.{crt,json}`))) {
    const text = readFileSync(file, "utf8").replaceAll(certificatePattern, (found) => {
      const pem = redated.getOrInsertComputed(found.replaceAll("\\n", "\n"), (old) => redate(old, keys));
      return file.endsWith(".json") ? pem.replaceAll("\n", "\\n") : pem;
    });
    writeFileSync(file, text);
  }
}

function redate(pem: string, keys: readonly KeyObject[]): string {
  const old = new X509Certificate(pem);
  const key = keys.find((each) => old.verify(createPublicKey(each)))!;
  const [body, algorithm] = (fromBER(old.raw).result as Sequence).valueBlock.value as [Sequence, Sequence];
  const times = [-1, old.ca ? 3650 : 365].map(
    (days) => new GeneralizedTime({ valueDate: new Date((Math.floor(Date.now() / dayMs) + days) * dayMs) }),
  );
  body.valueBlock.value[validityIndex] = new Sequence({ value: times });
  const signature = new BitString({ valueHex: sign("sha256", Buffer.from(body.toBER()), key) });
  const der = new Sequence({ value: [body, algorithm, signature] }).toBER();
  return new X509Certificate(Buffer.from(der)).toString().trim();
}
