/**
 * Implements PATCH: JSON patch, merge patch, strategic merge patch and server-side apply. Each type computes a new
 * object from the stored one, and then follows the update path.
 */
import { parseExactJson } from "#lib/base/exact-json.ts";
import { hasReason, StatusError } from "#lib/base/errors.ts";
import type { HttpRequest } from "#lib/base/http.ts";
import { fieldsInOrder, findDuplicateFields, jsonRoundTrips } from "#kube/kinds/json-document.ts";
import { invalid, invalidError } from "#kube/kinds/field-error.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { findSchema } from "#kube/kinds/schemas.ts";
import { zeroOf } from "#kube/kinds/go/zero-values.ts";
import { goText } from "#kube/kinds/go/json-value.ts";
import type { ApiCore, ResourceRequest } from "../api-core.ts";
import { applyPatch } from "#kube/patch/apply/managed-fields.ts";
import { describeKind, describeObject } from "#kube/patch/apply/validate-typed.ts";
import { withoutUnknownFields } from "#kube/crd/decode-custom.ts";
import { cloneJson, deeplySorted, isObject, sortedByKey } from "#lib/base/json.ts";
import { applyJsonPatch, unknownJsonPatchFields } from "#kube/patch/json-patch.ts";
import { applyMergePatch } from "#kube/patch/merge-patch.ts";
import { applyStrategicMergePatch } from "#kube/patch/strategic.ts";
import type { Resource } from "#apiserver/registry/registry.ts";
import { badRequest, noSuchUid } from "#lib/base/status.ts";
import {
  asWarnings,
  checkBodySize,
  DecodeError,
  decodeValue,
  duplicateFieldTexts,
  expectedKind,
  strictTexts,
  unknownFieldTexts,
} from "#apiserver/codec/body.ts";
import { depthError } from "#kube/yaml/depth.ts";
import { jsonTypeOf } from "#kube/kinds/json-error.ts";
import { parseYaml } from "#kube/yaml/read.ts";
import { YamlError } from "#kube/yaml/source.ts";
import type { HandlerResult } from "#apiserver/codec/handler-result.ts";
import { versionsOf } from "#apiserver/registry/versions.ts";
import { applyUpdate } from "./update.ts";
import { checkNames, resetFieldsOf } from "./write.ts";
import { readWriteOptions } from "./write-options.ts";
import type { WriteOptions } from "./write-options.ts";
import type { ExpectedKind, FieldValidation } from "#apiserver/codec/body.ts";

export type PatchFormat = "json" | "merge" | "strategic" | "apply";

const formats: Readonly<Record<string, PatchFormat>> = {
  "application/json-patch+json": "json",
  "application/merge-patch+json": "merge",
  "application/strategic-merge-patch+json": "strategic",
  "application/apply-patch+yaml": "apply",
};

export async function patchObject(core: ApiCore, request: ResourceRequest): Promise<HandlerResult> {
  const format = patchFormat(request.http, request.resource);
  checkBodySize(request.http);
  const options = readWriteOptions("PatchOptions", request.http, request.query, format === "apply");
  if (format === "apply") return apply(core, request, options);
  const patch = parsePatch(request.http, format, options.fieldValidation);
  return applyUpdate(core, request, options, {
    mayCreate: false,
    produce(live) {
      if (live === undefined) throw badRequest("nothing to patch");
      return computePatchedObject(request, live, patch, format, options);
    },
  });
}

export function patchFormat(http: HttpRequest, resource: Resource): PatchFormat {
  const type = ((http.headers["content-type"] ?? "").split(";")[0] ?? "").trim();
  const format = formats[type];
  if (format === undefined && !resource.custom) {
    throw new StatusError("UnsupportedMediaType", "415: Unsupported Media Type", { details: {} });
  }
  if (format === undefined || (format === "strategic" && resource.custom)) {
    throw new StatusError(
      "UnsupportedMediaType",
      "the body of the request was in an unknown format - accepted media types include: application/json-patch+json, application/merge-patch+json, application/apply-patch+yaml",
    );
  }
  return format;
}

export interface ParsedPatch {
  value: unknown;
  /** Strict decoding errors in the patch itself, as messages for the client. */
  strictErrors: string[];
}

export function parsePatch(
  http: HttpRequest,
  format: Exclude<PatchFormat, "apply">,
  fieldValidation: FieldValidation,
): ParsedPatch {
  const text = Buffer.from(http.body).toString("utf8");
  if (depthError(http.body) !== undefined) throw badRequest("invalid JSON patch");
  let value: unknown;
  try {
    value = parseExactJson(text);
  } catch {
    throw badRequest("invalid JSON patch");
  }
  if (fieldValidation === "Ignore") return { value, strictErrors: [] };
  if (format === "json") {
    const problems = strictTexts(fieldsInOrder(text, unknownJsonPatchFields(value)));
    return { value, strictErrors: problems.map((each) => `json patch ${each}`) };
  }
  const hasNoDuplicates = jsonRoundTrips(text, value);
  return { value, strictErrors: hasNoDuplicates ? [] : duplicateFieldTexts(findDuplicateFields(text)) };
}

/** Applies the patch to `live` and returns the decoded and defaulted result. */
export function computePatchedObject(
  request: ResourceRequest,
  live: KubeObject,
  patch: ParsedPatch,
  format: Exclude<PatchFormat, "apply">,
  options: WriteOptions,
): KubeObject {
  const { resource } = request;
  const { lookup, schema } = schemaOf(resource);
  const document = live;
  const strategic = format === "strategic" ? cloneJson(patch.value) : undefined;
  const result =
    format === "json"
      ? applyJsonPatch(document, patch.value)
      : format === "merge"
        ? applyMergePatch(document, patch.value)
        : applyStrategicMergePatch(document, strategic, schema, lookup);
  const object = decodePatched(
    expectedKind(resource),
    result,
    patch.strictErrors,
    options,
    request.warnings,
    strategic,
  );
  resource.kind.applyDefaults?.(object);
  checkNames(request, object);
  return object;
}

function schemaOf(resource: Resource): { schema: ReturnType<typeof findSchema>; lookup: typeof findSchema } {
  return { schema: resource.schema ?? findSchema(resource.kind.schemaName), lookup: findSchema };
}

/** Decodes a patched document. For a strategic merge patch, pass the patch as `strategic`, because errors quote it. */
export function decodePatched(
  expected: ExpectedKind,
  result: unknown,
  problems: readonly string[],
  options: WriteOptions,
  warnings: string[],
  strategic?: unknown,
): KubeObject {
  if (typeof result !== "object" || result === null || Array.isArray(result)) {
    throw badRequest(`the patched document is not an object: ${patchedText(expected, result)}`);
  }
  const fields = result as Record<string, unknown>;
  try {
    // Without apiVersion, upstream decodes a built-in kind into its internal type, so every other field is unknown.
    if (!fields["apiVersion"] && strategic === undefined && expected.decode === undefined) {
      const unknownKeys = Object.keys(fields).filter((key) => key !== "apiVersion" && key !== "kind");
      return decodeValue(
        { kind: fields["kind"] },
        expected,
        () => [...problems, ...unknownFieldTexts(unknownKeys.toSorted())],
        options.fieldValidation,
        warnings,
      );
    }
    return decodeValue(
      result as Record<string, unknown>,
      expected,
      (unknown) => [...problems, ...unknownFieldTexts(expected.decode ? unknown : unknown.toSorted())],
      options.fieldValidation,
      warnings,
    );
  } catch (error) {
    if (!hasReason(error, "BadRequest")) throw error;
    const reason = decodeErrorReason(error);
    const invalidValue = strategic === undefined ? patchedText(expected, result) : goText(strategic);
    const detail = strategic === undefined ? reason : toUnstructuredError(reason);
    throw invalidError({ group: "", kind: "", name: "" }, [invalid("patch", invalidValue, detail)]);
  }
}

function decodeErrorReason(error: StatusError): string {
  return error instanceof DecodeError ? error.problem : error.message;
}

/**
 * Decodes the result of an apply. Upstream does not expect this to fail, and returns a server error if it does. For a
 * custom resource, only the metadata is decoded: a field that the apply emptied stays null and is left to schema
 * validation.
 */
function decodeApplied(
  resource: Resource,
  result: KubeObject,
  applied: KubeObject,
  warnings: string[],
): KubeObject {
  const { apiVersion, kind, metadata } = result;
  const typed = resource.custom ? { apiVersion, kind, metadata } : result;
  try {
    const object = decodeValue(typed, expectedKind(resource), () => [], "Ignore", warnings);
    return resource.custom ? { ...withoutUnknownFields(result, resource.schema ?? {}), ...object } : object;
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    throw new StatusError(
      "",
      `failed to convert new object ${describeObject(applied)} to proper version: unable to convert unstructured object to ${describeKind(result)}: ${toUnstructuredError(decodeErrorReason(error))}`,
    );
  }
}

/**
 * Formats the patched document as upstream does in errors. The top-level keys are sorted, and nested keys keep the
 * order of their Go type. Custom resources have no Go type, so all their keys are sorted.
 */
function patchedText(expected: ExpectedKind, document: unknown): string {
  if (expected.decode !== undefined) return JSON.stringify(deeplySorted(document));
  return JSON.stringify(isObject(document) ? sortedByKey(document) : document);
}

const goKinds: Readonly<Record<string, string>> = { number: "int64", array: "slice", object: "map" };

/**
 * Rewords a JSON decoding error for paths on which upstream converts from unstructured maps, such as strategic merge
 * patch.
 */
function toUnstructuredError(reason: string): string {
  if (reason.startsWith("illegal base64")) return `error decoding from json: ${reason}`;
  const parts = /^json: cannot unmarshal (\w+)(?: \S+)? into Go .* of type (\S+)$/.exec(reason);
  if (parts === null) return reason;
  const [, from = "", type = ""] = parts;
  const kind = goKinds[from] ?? from;
  if (type.startsWith("[]")) return `cannot restore slice from ${kind}`;
  if (type.startsWith("map[") || type === "v1.ResourceList") return `cannot restore map from ${kind}`;
  if (from === "number" && /^int\d+$/.test(type)) return `cannot convert float64 to ${type}`;
  if (from === "number" && type === "string") return "cannot convert int64 to string";
  if (/^(u?int\d*|bool|float64|string)$/.test(type)) return `unrecognized type: ${type}`;
  return `cannot restore struct from: ${kind}`;
}

async function apply(core: ApiCore, request: ResourceRequest, options: WriteOptions): Promise<HandlerResult> {
  const { resource, info } = request;
  const { groupVersion, kind } = resource;
  const { applied, duplicates } = parseApplied(request, { apiVersion: groupVersion, kind: kind.kind });
  return applyUpdate(core, request, options, {
    mayCreate: info.subresource === "",
    updatesManagedFields: false,
    produce(live) {
      const result = applyPatch({
        live,
        blank: resource.custom ? undefined : zeroOf(resource.kind.schemaName),
        applied: structuredClone(applied),
        manager: options.fieldManager,
        force: options.force ?? false,
        subresource: info.subresource,
        apiVersion: resource.groupVersion,
        schema: schemaOf(resource).schema,
        now: request.now,
        versions: versionsOf(core.registry, resource),
        resetFields: resetFieldsOf(resource, info.subresource),
      });
      reportDuplicates(duplicates, options.fieldValidation, request.warnings);
      const object = decodeApplied(resource, result, applied, request.warnings);
      resource.kind.applyDefaults?.(object);
      const { uid = "" } = object.metadata;
      if (live === undefined && uid !== "") throw noSuchUid(resource.groupResource, info.name, uid);
      checkNames(request, object);
      if (live === undefined) delete object.metadata.resourceVersion;
      return object;
    },
  });
}

/** Parses the body of an apply. Throws BadRequest unless it has the expected apiVersion and kind. */
export function parseApplied(
  request: ResourceRequest,
  expected: { apiVersion: string; kind: string },
): { applied: KubeObject; duplicates: string[] } {
  let value: unknown;
  let duplicates: string[];
  try {
    ({ value, duplicates } = parseYaml(request.http.body));
  } catch (error) {
    if (!(error instanceof YamlError)) throw error;
    const looksLikeJson = /^\s*\{/.test(Buffer.from(request.http.body).toString("latin1"));
    const step = looksLikeJson ? "decoding patch: error converting YAML to JSON" : "encoding patch";
    throw badRequest(`error ${step}: ${error.message}`);
  }
  const document = (value ?? {}) as Record<string, unknown>;
  if (typeof document !== "object" || Array.isArray(document)) {
    throw badRequest(
      `error decoding patch: error unmarshaling JSON: while decoding JSON: json: cannot unmarshal ${jsonTypeOf(value)} into Go value of type map[string]interface {}`,
    );
  }
  const { apiVersion, kind } = document;
  if (apiVersion !== expected.apiVersion || kind !== expected.kind) {
    throw badRequest(`invalid object type: ${groupVersionKindText(apiVersion, kind)}`);
  }
  const object = document as KubeObject;
  if (typeof object.metadata !== "object" || object.metadata === null) object.metadata = {};
  if (object.metadata.managedFields !== undefined && object.metadata.managedFields !== null) {
    throw badRequest("metadata.managedFields must be nil");
  }
  return { applied: object, duplicates };
}

/** Formats a GroupVersionKind as Go does. All parts are empty if the apiVersion is invalid. */
function groupVersionKindText(apiVersion: unknown, kind: unknown): string {
  const parts = typeof apiVersion === "string" ? apiVersion.split("/") : [];
  if (parts.length === 0 || parts.length > 2) return "/, Kind=";
  const [group, version] = parts.length === 1 ? ["", parts[0]] : parts;
  return `${group}/${version}, Kind=${typeof kind === "string" ? kind : ""}`;
}

/** Applies fieldValidation to duplicate keys. Call it after the apply, which itself rejects unknown fields. */
export function reportDuplicates(
  duplicates: readonly string[],
  fieldValidation: FieldValidation,
  warnings: string[],
): void {
  if (duplicates.length === 0 || fieldValidation === "Ignore") return;
  if (fieldValidation === "Strict")
    throw badRequest(`error strict decoding patch: error converting YAML to JSON: ${duplicates.join(", ")}`);
  warnings.push(...asWarnings(duplicates));
}
