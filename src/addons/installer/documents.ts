/**
 * Parses a user's manifests into objects that can be applied repeatedly. It reads what kubectl reads, except for files
 * of which kubectl would silently drop an object or replace a character.
 */
import { isUtf8 } from "node:buffer";
import { errorMessage } from "#lib/base/errors.ts";
import { findUnusualSpace } from "#kube/config-file/unusual-spaces.ts";
import { isObject } from "#lib/base/json.ts";
import type { JsonObject } from "#lib/base/json.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { objectsOf, splitDocuments } from "#kube/yaml/documents.ts";
import { decodeText, YamlError, yamlError } from "#kube/yaml/source.ts";

const setByServer = [
  "uid",
  "resourceVersion",
  "generation",
  "creationTimestamp",
  "managedFields",
  "selfLink",
];

/** `origin` names the input in error messages. */
export function parseManifests(bytes: Uint8Array, origin: string): KubeObject[] {
  let linesBefore = 0;
  let current = "";
  try {
    // UTF-16 starts with a byte order mark. Another encoding, such as Latin-1, is harmless in a comment.
    const hasBadBytes = !isUtf8(bytes) && (bytes[0] ?? 0) < 0xfe;
    const text = hasBadBytes ? new TextDecoder().decode(bytes) : decodeText(bytes);
    return splitDocuments(text).flatMap((document) => {
      current = document.text;
      if ([/^kind:/gm, /^metadata:/gm].every((key) => (current.match(key)?.length ?? 0) > 1))
        throw new Error('missing "---" separator between two objects');
      const values = objectsOf(document);
      if (hasBadBytes && JSON.stringify(values).includes("\ufffd"))
        throw yamlError(
          "the text is not UTF-8: save the file in that encoding",
          current.split("\ufffd")[0]!.split("\n").length,
        );
      const objects = values.map(validateObject).map(normalizeForApply);
      linesBefore += current.split("\n").length - 1;
      return objects;
    });
  } catch (cause) {
    const detail = cause instanceof YamlError ? cause.detail : undefined;
    const { line, problem } = detail ?? { line: 1, problem: errorMessage(cause) };
    const space = findUnusualSpace(current);
    const hint = space ? `; on line ${linesBefore + space.line}, ${space.message}` : "";
    throw new Error(`${origin}, line ${linesBefore + line}: ${problem}${hint}`, { cause });
  }
}

function validateObject(value: unknown): KubeObject {
  const { apiVersion, kind, metadata } = isObject(value) ? value : ({} as JsonObject);
  if (
    typeof kind !== "string" ||
    typeof apiVersion !== "string" ||
    !/^((\w[\w.-]*)?\/)?[\w-]+$/.test(apiVersion)
  )
    throw new Error("the document is not a Kubernetes object: apiVersion or kind is missing or invalid");
  if (
    !isObject(metadata) ||
    typeof metadata["name"] !== "string" ||
    !/^(?!\.\.?$)[^/%]+$/.test(metadata["name"])
  )
    throw new Error(`metadata.name of the ${kind} is missing or invalid`);
  if (typeof (metadata["namespace"] ?? "") !== "string")
    throw new Error("metadata.namespace must be a string");
  requireStrings(metadata["labels"], "metadata.labels");
  requireStrings(metadata["annotations"], "metadata.annotations");
  return { ...(value as KubeObject), apiVersion: apiVersion.replace(/^\//, "") };
}

function requireStrings(
  map: unknown,
  path: string,
): asserts map is Record<string, string | null> | undefined {
  const entries = map ?? {};
  if (!isObject(entries) || Object.values(entries).some((each) => typeof (each ?? "") !== "string"))
    throw new Error(`${path} must be a map of strings: quote numbers and booleans`);
}

/** Removes the fields that the server or a controller populates. Otherwise, each drift correction would reset them. */
function normalizeForApply({ status: _status, ...object }: KubeObject): KubeObject {
  for (const field of setByServer) delete (object.metadata as JsonObject)[field];
  if (object.kind === "ClusterRole" && object["aggregationRule"]) delete object["rules"];
  if (object.apiVersion?.includes(".k8s.io/")) dropEmptyCaBundles(object);
  if (object.apiVersion !== "v1" || object.kind !== "Secret") return object;
  // Server-side apply never removes a key that was written as stringData.
  const { stringData, ...secret } = object;
  requireStrings(stringData, "stringData");
  const data = Object.entries(stringData ?? {}).map(([key, text]) => [
    key,
    Buffer.from(text ?? "").toString("base64"),
  ]);
  return data.length === 0
    ? secret
    : { ...secret, data: { ...(secret["data"] as object), ...Object.fromEntries(data) } };
}

/** Removes placeholders for a CA bundle that is injected later. "Cg==" is a base64-encoded newline. */
function dropEmptyCaBundles(value: unknown): void {
  if (typeof value !== "object" || value === null) return;
  if (isObject(value) && [null, "", "Cg=="].includes(value["caBundle"] as string)) delete value["caBundle"];
  Object.values(value).forEach(dropEmptyCaBundles);
}
