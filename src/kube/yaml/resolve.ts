/**
 * Resolves scalars like upstream: YAML 1.1 booleans, Go numbers (`0o400`, `0400` and `1_000`, but not `1:30`), and
 * dates as strings. Integers are bigints here, to distinguish them from floats.
 */
import { findInvalidBase64Offset } from "#kube/kinds/base64.ts";
import { standardTagPrefix } from "./document.ts";
import type { YamlNode } from "./document.ts";
import { yamlError } from "./source.ts";

export type Scalar = string | bigint | number | boolean | null;

export function resolveScalar({ type, text, tag }: YamlNode): Scalar {
  if (tag === "") return type === "plain" ? resolvePlain(text) : text;
  const declaredTag = tag.startsWith(standardTagPrefix) ? tag.slice(standardTagPrefix.length) : "";
  if (declaredTag === "binary") {
    if (findInvalidBase64Offset(text) !== undefined)
      throw yamlError("!!binary value contains invalid base64 data");
    return new TextDecoder("utf-8", { ignoreBOM: true }).decode(Uint8Array.fromBase64(text));
  }
  if (!["null", "bool", "int", "float", "timestamp"].includes(declaredTag)) return text;
  const value = resolvePlain(text);
  const resolvedTag = tagsByType[typeof value];
  if (resolvedTag === declaredTag || (declaredTag === "timestamp" && dateLike.test(text))) return value;
  if (resolvedTag === "int" && declaredTag === "float") return Number(value);
  throw yamlError(`cannot decode !!${resolvedTag} \`${text}\` as a !!${declaredTag}`);
}

export function resolvePlain(text: string): Scalar {
  const word = keywords.get(text);
  if (word !== undefined) return word;
  if (!/^[-+\d]|^\.\d/.test(text) || (text.startsWith(".") && /\D_|_(?!\d)/.test(text))) return text;
  const digits = text.replaceAll("_", "");
  const integer = integerOf(digits);
  if (integer !== undefined) return integer;
  return /^[-+]?(\.\d+|\d+(\.\d*)?)(e[-+]?\d+)?$/i.test(digits) && Number.isFinite(Number(digits))
    ? Number(digits)
    : text;
}

export const dateLike = /^\d{4}-\d{1,2}-\d{1,2}([Tt ]|$)/;

const tagsByType: Readonly<Record<string, string>> = {
  object: "null",
  boolean: "bool",
  bigint: "int",
  number: "float",
  string: "str",
};

const spellings: [Scalar, string][] = [
  [true, "y Y yes Yes YES on On ON true True TRUE"],
  [false, "n N no No NO off Off OFF false False FALSE"],
  [null, "~ null Null NULL"],
  [null, ""],
  [Number.NaN, ".nan .NaN .NAN"],
  [Infinity, ".inf .Inf .INF +.inf +.Inf +.INF"],
  [-Infinity, "-.inf -.Inf -.INF"],
];
const keywords = new Map(
  spellings.flatMap(([value, all]) => all.split(" ").map((word) => [word, value] as const)),
);

/** Returns undefined unless the text is an integer that fits into 64 bits. */
function integerOf(text: string): bigint | undefined {
  const [, sign, digits] = /^([-+]?)(0x[\da-f]+|0o[0-7]+|0b[01]+|0[0-7]*|[1-9]\d{0,19})$/i.exec(text) ?? [];
  if (digits === undefined) return undefined;
  const value = BigInt(digits.replace(/^0(?=\d)/, "0o")) * (sign === "-" ? -1n : 1n);
  return value === (sign === "" ? BigInt.asUintN(64, value) : BigInt.asIntN(64, value)) ? value : undefined;
}
