/**
 * Reads the subject of a PKCS #10 request (RFC 2986) for admission. The signer uses another parser, which accepts much
 * more than DER and encodes the subject again. This file therefore reads only encodings on which the two agree.
 */
import { isUtf8 } from "node:buffer";
import { requestBlockOf } from "#kube/kinds/certificates/certificate-signing-request.ts";
import { decodeDer } from "#lib/tls/certificate.ts";

const oids = { commonName: "550403", organization: "55040a" };
const tags = { integer: 2, oid: 6, sequence: 0x30, set: 0x31 };

const latin1 = (bytes: Buffer): string => bytes.toString("latin1");
/** The decoder of each string type. UniversalString is missing, because the signer truncates its characters. */
const decoders: Readonly<Record<number, (bytes: Buffer) => string | undefined>> = {
  /* UTF8String */ 12: (bytes) => (isUtf8(bytes) ? bytes.toString() : undefined),
  /* NumericString */ 18: latin1,
  /* PrintableString */ 19: latin1,
  /* TeletexString */ 20: latin1,
  /* IA5String */ 22: latin1,
  /* BMPString */ 30: (bytes) => Buffer.from(bytes).swap16().toString("utf16le"),
};

/** Returns an attribute's values in `spec.request`, or undefined if the signer might read others. A guard must then refuse. */
export function subjectValues(encoded: string, attribute: keyof typeof oids): string[] | undefined {
  try {
    return readSubject(Buffer.from(requestBlockOf(encoded) ?? "", "base64"))
      .filter(({ oid }) => oid === oids[attribute])
      .map(({ text }) => text);
  } catch {
    return undefined;
  }
}

type DerValue = ReturnType<typeof decodeDer>[number];

/** Throws if the subject is malformed. */
function readSubject(der: Buffer): { oid: string; text: string }[] {
  const [signed] = decodeDer(contentOf(decodeDer(der)[0], tags.sequence));
  const [version, subject] = decodeDer(contentOf(signed, tags.sequence));
  contentOf(version, tags.integer);
  return decodeDer(contentOf(subject, tags.sequence))
    .flatMap((set) => decodeDer(contentOf(set, tags.set)))
    .map((pair) => {
      const [type, value, extra] = decodeDer(contentOf(pair, tags.sequence));
      const oid = contentOf(type, tags.oid);
      const text = value && decoders[value.tag]?.(value.bytes);
      if (text === undefined || extra !== undefined || !isCanonical(oid))
        throw new Error("invalid attribute");
      return { oid: oid.toString("hex"), text };
    });
}

function contentOf(value: DerValue | undefined, tag: number): Buffer {
  if (value?.tag !== tag) throw new Error("unexpected DER tag");
  return value.bytes;
}

/** An OID's numbers are in base 128, and a set high bit continues a number. Leading zeros would give it a second form. */
function isCanonical(oid: Buffer): boolean {
  const isPadded = oid.some((byte, index) => byte === 0x80 && (oid[index - 1] ?? 0) < 0x80);
  return !isPadded && (oid.at(-1) ?? 0x80) < 0x80;
}
