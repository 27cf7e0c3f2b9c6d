/**
 * Reads the documentation of Kubernetes types that kube-apiserver serves in OpenAPI and in table columns. It comes from
 * the comments in the `kubernetes-types` package, which has one interface per definition. This module has no global
 * cache; callers keep what they need.
 */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { hasCode } from "#lib/base/errors.ts";

/** Descriptions by field; the key "" is the definition itself. */
export type FieldDescriptions = Readonly<Record<string, string>>;

/**
 * Returns a lookup function that reads each file once. It takes an OpenAPI definition name such as
 * "io.k8s.api.core.v1.Pod", and returns undefined if the package does not have that definition.
 */
export function openDocumentation(): (definition: string) => FieldDescriptions | undefined {
  const opened = new Map<string, Buffer | undefined>();
  return (definition) => {
    const path = fileOf(definition);
    if (path === undefined) return undefined;
    if (!opened.has(path)) opened.set(path, readPackageFile(path));
    const file = opened.get(path);
    const text = file && declaration(file, definition.slice(definition.lastIndexOf(".") + 1));
    return text === undefined ? undefined : parseDescriptions(text);
  };
}

const files: readonly [definitions: RegExp, file: string][] = [
  [/^io\.k8s\.api\.(\w+)\.(\w+)\.\w+$/, "$1/$2"],
  [/^io\.k8s\.apimachinery\.pkg\.apis\.meta\.v1\.\w+$/, "meta/v1"],
  [/^io\.k8s\.apiextensions-apiserver\.pkg\.apis\.apiextensions\.v1\.\w+$/, "apiextensions/v1"],
  [/^io\.k8s\.apimachinery\.pkg\.api\.resource\.\w+$/, "api/resource"],
  [/^io\.k8s\.apimachinery\.pkg\.(runtime|version)\.\w+$/, "$1"],
];

function fileOf(definition: string): string | undefined {
  const found = files.find(([pattern]) => pattern.test(definition));
  return found === undefined ? undefined : definition.replace(...found);
}

function readPackageFile(file: string): Buffer | undefined {
  try {
    return readFileSync(createRequire(import.meta.url).resolve(`kubernetes-types/${file}.d.ts`));
  } catch (error) {
    if (hasCode(error, "MODULE_NOT_FOUND")) return undefined;
    throw error;
  }
}

/**
 * Extracts a type's declaration and its doc comment. Only this range is decoded, because a substring would keep the
 * whole file (up to 400 KB) in memory.
 */
function declaration(file: Buffer, type: string): string | undefined {
  const interfaceStart = file.indexOf(`\nexport interface ${type} {`);
  const start = interfaceStart < 0 ? file.indexOf(`\nexport type ${type} =`) : interfaceStart;
  if (start < 0) return undefined;
  const comment = file.lastIndexOf("/**", start);
  const hasDocComment = comment >= 0 && file.indexOf("*/", comment) === start - 2;
  return file.toString(
    "utf8",
    hasDocComment ? comment : start,
    file.indexOf(interfaceStart < 0 ? ";\n" : "\n}\n", start),
  );
}

/** Matches a doc comment and the type or top-level field (indented by four spaces) that it documents. */
const documented =
  /^(?: {4})?\/\*\*((?:(?!\*\/)[^])*)\*\/\n(?:export | {4}(?:readonly )?"?([^"?:\n]+)"?\??:)/gm;

function parseDescriptions(text: string): FieldDescriptions {
  const found: Record<string, string> = {};
  for (const [, comment = "", field = ""] of text.matchAll(documented)) found[field] = plainText(comment);
  return found;
}

function plainText(comment: string): string {
  return comment
    .split("\n")
    .map((line, index) => (index === 0 ? line : line.replace(/^ *\* ?/, "")))
    .join("\n")
    .trim();
}
