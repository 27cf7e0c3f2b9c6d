/** Validates the `format` keyword of CRD schemas: the subset of go-openapi/strfmt that Kubernetes supports. */
import { tryGoDurationNs } from "#lib/base/duration.ts";
import type { Int64 } from "#lib/base/exact-json.ts";
import { requestUrlProblem } from "#kube/kinds/go/go-url.ts";
import { parseCidr, parseIp } from "#kube/kinds/ip.ts";
import { strictIpProblem } from "#kube/kinds/strict-ip.ts";
import { dnsLabelErrors, dnsSubdomainErrors } from "#kube/kinds/names.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { getOwn } from "#lib/base/json.ts";

const numberFormats: Readonly<Record<string, readonly string[]>> = {
  integer: ["int32", "int64"],
  number: ["float", "double"],
};

/** Returns true if the schema's format is defined for its type. Other formats are ignored. */
export function hasKnownFormat(schema: Schema): schema is Schema & { format: string } {
  const { type = "string", format = "" } = schema;
  if (type === "string") return matchesFormat(format, "") !== undefined;
  return getOwn(numberFormats, type)?.includes(format) === true;
}

const float32Max = 3.402_823_466_385_288_6e38;

/** Returns true if the number is in range for the schema's type and format. */
export function fitsRange(value: Int64, { type, format }: Schema): boolean {
  if (type !== "integer")
    return type !== "number" || format !== "float" || Math.abs(Number(value)) <= float32Max;
  // Earlier releases stored the largest int64 as 2^63, also as a default.
  const [min, max] = format === "int32" ? [-(2 ** 31), 2 ** 31 - 1] : [-(2 ** 63), 2 ** 63];
  return Number.isInteger(Number(value)) && value >= min && value <= max;
}

/** Returns undefined if the format is unknown. */
export function matchesFormat(format: string, value: string): boolean | undefined {
  const check = getOwn(formats, format.replaceAll("-", ""));
  return check === undefined ? undefined : check(value);
}

const formats: Readonly<Record<string, (value: string) => boolean>> = {
  bsonobjectid: (value) => /^[0-9a-fA-F]{24}$/.test(value),
  uri: (value) => requestUrlProblem(value) === undefined,
  email: isMailAddress,
  hostname: isHostname,
  ipv4: (value) => value.includes(".") && parseIp(value) !== undefined,
  ipv6: (value) => value.includes(":") && !value.includes("%") && strictIpProblem(value) === undefined,
  cidr: (value) => parseCidr(value) !== undefined,
  mac: (value) =>
    [12, 16, 40].includes(value.replaceAll(/[:.-]/g, "").length) &&
    /^([\da-f]{2}((:[\da-f]{2})+|(-[\da-f]{2})+)|[\da-f]{4}(\.[\da-f]{4})+)$/i.test(value),
  uuid: (value) => /^[0-9a-f]{8}-?[0-9a-f]{4}-?[0-9a-f]{4}-?[0-9a-f]{4}-?[0-9a-f]{12}$/i.test(value),
  uuid3: (value) => /^[0-9a-f]{8}-?[0-9a-f]{4}-?3[0-9a-f]{3}-?[0-9a-f]{4}-?[0-9a-f]{12}$/i.test(value),
  uuid4: (value) => /^[0-9a-f]{8}-?[0-9a-f]{4}-?4[0-9a-f]{3}-?[89ab][0-9a-f]{3}-?[0-9a-f]{12}$/i.test(value),
  uuid5: (value) => /^[0-9a-f]{8}-?[0-9a-f]{4}-?5[0-9a-f]{3}-?[89ab][0-9a-f]{3}-?[0-9a-f]{12}$/i.test(value),
  isbn: (value) => isIsbn10(value) || isIsbn13(value),
  isbn10: isIsbn10,
  isbn13: isIsbn13,
  creditcard: isCreditCard,
  ssn: (value) => /^\d{3}[- ]?\d{2}[- ]?\d{4}$/.test(value),
  hexcolor: (value) => /^#?([0-9a-fA-F]{3}|[0-9a-fA-F]{6})$/.test(value),
  rgbcolor: (value) =>
    /^rgb\(\s*(\d{1,2}|1\d\d|2[0-4]\d|25[0-5])\s*(,\s*(\d{1,2}|1\d\d|2[0-4]\d|25[0-5])\s*){2}\)$/.test(value),
  byte: (value) =>
    value !== "" && /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/.test(value),
  date: (value) => /^\d{4}-\d{2}-\d{2}$/.test(value) && isValidDate(value),
  datetime: (value) =>
    /^\d{4}-\d{2}-\d{2}T([01]\d|2[0-3]):[0-5]\d:[0-5]\d(.\d+)?(Z|[+-]\d{2}:\d{2})$/i.test(value) &&
    isValidDate(value.slice(0, 10)),
  duration: isDuration,
  password: () => true,
  k8sshortname: (value) => dnsLabelErrors(value).length === 0,
  k8slongname: (value) => dnsSubdomainErrors(value).length === 0,
};

function isValidDate(text: string): boolean {
  const time = Date.parse(`${text}T00:00:00Z`);
  return !Number.isNaN(time) && new Date(time).toISOString().startsWith(text);
}

/**
 * Follows strfmt: either a single label with an optional hyphen as its second character, or several labels that end in
 * an alphabetic TLD.
 */
function isHostname(value: string): boolean {
  return (
    value.length <= 255 &&
    /^([\d\p{S}\p{L}]-?[\d\p{S}\p{L}]{0,62}|([\d\p{S}\p{L}]([\d\p{S}\p{L}-]{0,61}[\d\p{S}\p{L}])?\.)+\p{L}{2,63})$/u.test(
      value,
    )
  );
}

/** Accepts an RFC 5322 address, with or without a display name. */
function isMailAddress(value: string): boolean {
  const address = /^[^<>]*<([^<>]*)>\s*$/.exec(value)?.[1] ?? value.trim();
  const parts = address.replace(/^"[^"]+"@/, "quoted@").split("@");
  return (
    parts.length === 2 &&
    parts.flatMap((each) => each.split(".")).every((atom) => /^[^\s()<>[\]:;\\,"]+$/.test(atom))
  );
}

/** Accepts a Go duration, or any text in which a number is followed by a unit, such as "1d12h" or "3 weeks". */
function isDuration(value: string): boolean {
  const unit = /^(([nuµm]?s|m|hr?|d|wk?)$|nano|micro|milli|sec|min|hour|day|week)/i;
  return (
    tryGoDurationNs(value) !== undefined ||
    value.matchAll(/\d\s*([a-zµ]+)/gi).some(([, word = ""]) => unit.test(word))
  );
}

function isIsbn10(value: string): boolean {
  const digits = value.replaceAll(/[\s-]/g, "");
  if (!/^\d{9}[\dX]$/.test(digits)) return false;
  let sum = 0;
  for (const [index, digit] of Array.from(digits).entries())
    sum += (10 - index) * (digit === "X" ? 10 : Number(digit));
  return sum % 11 === 0;
}

function isIsbn13(value: string): boolean {
  const digits = value.replaceAll(/[\s-]/g, "");
  if (!/^\d{13}$/.test(digits)) return false;
  let sum = 0;
  for (const [index, digit] of Array.from(digits).entries()) sum += Number(digit) * (index % 2 === 0 ? 1 : 3);
  return sum % 10 === 0;
}

const cardNumbers =
  /^(4\d{12}(\d{3})?|5[1-5]\d{14}|6(011|5\d\d)\d{12}|3[47]\d{13}|3(0[0-5]|[68]\d)\d{11}|(2131|1800|35\d{3})\d{11})$/;

function isCreditCard(value: string): boolean {
  const digits = value.replaceAll(/\D/g, "");
  if (!cardNumbers.test(digits)) return false;
  let sum = 0;
  for (const [index, digit] of Array.from(digits).reverse().entries()) {
    const doubled = index % 2 === 1 ? Number(digit) * 2 : Number(digit);
    sum += doubled > 9 ? doubled - 9 : doubled;
  }
  return sum % 10 === 0;
}
