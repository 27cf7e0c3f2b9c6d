/**
 * Request bodies to objects: format, size, syntax, kind and version, and unknown or duplicate fields as
 * the client's fieldValidation asks. Error texts are upstream's.
 */
import type { HttpRequest } from "#base/http.ts";
import { StatusError } from "#base/errors.ts";
import { isObject } from "#base/json.ts";
import { decode } from "#kinds/decode.ts";
import type { Decoded } from "#kinds/decode.ts";
import { invalid, invalidError } from "#kinds/field-error.ts";
import { fieldsInOrder, findDuplicateFields, isWithoutRepeats, parseMerging } from "#kinds/json-document.ts";
import type { DocumentField } from "#kinds/json-document.ts";
import type { KubeObject } from "#kinds/object.ts";
import { isProtobufEnvelope, schemaNameOfKind } from "#kinds/protobuf.ts";
import { findSchema } from "#kinds/schemas.ts";
import type { Resource } from "#resources/registry.ts";
import { badRequest } from "#base/status.ts";
import { isTextTooDeep, isValueTooDeep, tooDeep } from "./depth.ts";
import { describeJsonError, jsonTypeOf } from "#kinds/json-error.ts";
import { bodyFormat } from "./negotiate.ts";
import { decodeProtobufBody, notProtobuf } from "./protobuf.ts";
import { parseYaml } from "./yaml/read.ts";
import { YamlError } from "./yaml/source.ts";

/** What a body is expected to be. */
export interface ExpectedKind {
  group: string;
  version: string;
  kind: string;
  /** An older apiVersion with the same fields, which clients may still write. */
  olderVersion?: string;
  schemaName: string;
  /** Custom resources decode by their own schema. */
  decode?: ((value: Record<string, unknown>) => Decoded) | undefined;
}

export function expectedKind({ kind, decode }: Pick<Resource, "kind" | "decode">): ExpectedKind {
  return {
    group: kind.group,
    version: kind.version,
    kind: kind.kind,
    schemaName: kind.schemaName,
    decode,
  };
}

/** Upstream's limit of a request body (3 MiB). */
export const maxBodyBytes = 3 * 1024 * 1024;

export function checkBodySize(http: HttpRequest): void {
  if (http.body.byteLength > maxBodyBytes) {
    throw new StatusError("RequestEntityTooLarge", `Request entity too large: limit is ${maxBodyBytes}`);
  }
}

/** Parsed text of a body, before it is known to be any kind. */
export interface ParsedBody<Value = Record<string, unknown>> {
  value: Value;
  strictProblems: StrictProblems;
}

/** What strict decoding has to say of a document, given the fields that its kind does not know. */
export type StrictProblems = (unknownFields: readonly string[]) => string[];

export function unknownFieldTexts(fields: readonly string[]): string[] {
  return fields.map((each) => `unknown field ${JSON.stringify(each)}`);
}

export function duplicateFieldTexts(fields: readonly string[]): string[] {
  return fields.map((each) => `duplicate field ${JSON.stringify(each)}`);
}

/** Fields that are repeated or unknown, in their order. */
export function strictTexts(fields: readonly DocumentField[]): string[] {
  return fields.flatMap(({ path, isRepeated }) =>
    isRepeated ? duplicateFieldTexts([path]) : unknownFieldTexts([path]),
  );
}

/** Each problem as a client is warned of it: those of YAML come line by line. */
export function asWarnings(problems: readonly string[]): string[] {
  return problems.flatMap((each) =>
    each.startsWith("yaml: ")
      ? each
          .split("\n")
          .slice(1)
          .map((line) => line.trim())
      : [each],
  );
}

/** Makes the error of a body that is not even a document. */
type Refusal = (why: string) => StatusError;

/**
 * Parses a body in the format of its Content-Type; null is an empty object. `isTyped` is false for custom resources, of
 * which upstream finds what is repeated before it knows what is unknown.
 */
export function parseBody(http: HttpRequest, refuse: Refusal, isTyped = true): ParsedBody {
  checkBodySize(http);
  const { value, strictProblems } = parseDocument(http, refuse, isTyped);
  if (value === null || isObject(value)) return { value: value ?? {}, strictProblems };
  throw refuse(
    `${noKind}json: cannot unmarshal ${jsonTypeOf(value)} into Go value of type struct { APIVersion string "json:\\"apiVersion,omitempty\\""; Kind string "json:\\"kind,omitempty\\"" }`,
  );
}

const noKind = "couldn't get version/kind; json parse error: ";

function parseDocument(http: HttpRequest, refuse: Refusal, isTyped: boolean): ParsedBody<unknown> {
  const format = bodyFormat(http);
  if (format === "protobuf")
    return { value: readProtobuf(http.body, refuse), strictProblems: unknownFieldTexts };
  if (format === "yaml") {
    try {
      const { value, duplicates } = parseYaml(http.body);
      // Upstream reads it as JSON with sorted keys.
      return {
        value,
        strictProblems: (unknown) => [...duplicates, ...unknownFieldTexts(unknown.toSorted())],
      };
    } catch (error) {
      if (!(error instanceof YamlError)) throw error;
      throw refuse(error.message);
    }
  }
  const text = Buffer.from(http.body.buffer, http.body.byteOffset, http.body.byteLength).toString("utf8");
  if (isTextTooDeep(http.body)) throw refuse(noKind + tooDeep);
  try {
    return parseJson(text, isTyped);
  } catch {
    throw refuse(noKind + describeJsonError(text));
  }
}

/** Decodes a body into an object of the expected kind. Adds to `warnings` what the client asked to be told. */
export function decodeObject(
  http: HttpRequest,
  expected: ExpectedKind,
  fieldValidation: FieldValidation,
  warnings: string[],
): KubeObject {
  const isTyped = expected.decode === undefined;
  const refuse = (why: string) => unrecognized(expected.kind, why, http.body);
  const { value, strictProblems } = parseBody(http, refuse, isTyped);
  if (!isTyped) requireCustomType(value, expected, http.body);
  return decodeValue(value, expected, strictProblems, fieldValidation, warnings);
}

/** Custom resources must say what they are, and are told otherwise what is wrong with that. */
function requireCustomType(value: Record<string, unknown>, expected: ExpectedKind, body: Uint8Array): void {
  const { group, version, kind } = expected;
  const givenKind = textField(value, "kind", expected, "");
  if (givenKind === "")
    throw unrecognized(kind, `Object 'Kind' is missing in '${Buffer.from(body).toString("utf8")}'`, body);
  const givenVersion = textField(value, "apiVersion", expected, "");
  if (givenVersion !== `${group}/${version}`)
    throw badRequest(
      `the API version in the data (${givenVersion}) does not match the expected API version (${group}/${version})`,
    );
  if (givenKind === kind) return;
  const name = (value["metadata"] as { name?: unknown } | null | undefined)?.name;
  throw invalidError({ group, kind: givenKind, name: typeof name === "string" ? name : "" }, [
    invalid("kind", givenKind, `must be ${kind}`),
  ]);
}

/** The same for a value that is already parsed (a patched object). */
export function decodeValue(
  value: Record<string, unknown>,
  expected: ExpectedKind,
  strictProblems: StrictProblems,
  fieldValidation: FieldValidation,
  warnings: string[],
): KubeObject {
  const apiVersion = expected.group === "" ? expected.version : `${expected.group}/${expected.version}`;
  const written = textField(value, "apiVersion", expected, apiVersion);
  const givenVersion = written === expected.olderVersion ? apiVersion : written;
  const givenKind = textField(value, "kind", expected, expected.kind);
  if (givenVersion !== apiVersion || givenKind !== expected.kind) {
    const version = givenVersion.includes("/")
      ? givenVersion.slice(givenVersion.indexOf("/") + 1)
      : givenVersion;
    throwUnknownConversion(value, givenVersion, givenKind, expected);
    throw badRequest(
      `${givenKind} in version "${version}" cannot be handled as a ${expected.kind}: no kind "${givenKind}" is registered for version "${givenVersion}" in scheme ${JSON.stringify(schemeOf(expected.group))}`,
    );
  }
  const decoded = runDecode({ ...value, apiVersion, kind: expected.kind }, expected);
  const firstError = decoded.errors[0];
  if (firstError !== undefined) throw cannotBeHandled(expected, firstError);
  if (fieldValidation !== "Ignore") {
    const problems = strictProblems(decoded.unknownFields);
    if (problems.length > 0) {
      if (fieldValidation === "Strict") {
        throw cannotBeHandled(expected, `strict decoding error: ${problems.join(", ")}`);
      }
      warnings.push(...asWarnings(problems));
    }
  }
  const object = decoded.object as unknown as KubeObject;
  if (typeof object.metadata !== "object" || object.metadata === null) object.metadata = {};
  return object;
}

/** A kind that exists, but is another one, is decoded before upstream finds that it can't convert it. */
function throwUnknownConversion(
  value: Record<string, unknown>,
  givenVersion: string,
  givenKind: string,
  expected: ExpectedKind,
): void {
  // A Status is of every group.
  const knownVersion = givenKind === "Status" ? "v1" : givenVersion;
  const schemaName = expected.decode === undefined ? schemaNameOfKind(knownVersion, givenKind) : undefined;
  if (schemaName === undefined || schemeOf(expected.group) !== legacyScheme) return;
  const given = { ...expected, kind: givenKind, version: knownVersion.split("/").at(-1) ?? "" };
  // Another version of the same kind can be converted, and yet is not what the path speaks of.
  if (givenKind === expected.kind && givenVersion.split("/").toReversed()[1] === expected.group)
    throw badRequest(
      `the API version in the data (${givenVersion}) does not match the expected API version (${expected.group}/${expected.version})`,
    );
  const problem = decode(schemaName, value).errors[0];
  const internal = expected.group === "" ? "core" : (expected.group.split(".")[0] ?? "");
  const conversion = `converting (${given.version}.${givenKind}) to (${internal}.${expected.kind}): unknown conversion`;
  throw badRequest(
    `${givenKind} in version ${JSON.stringify(given.version)} cannot be handled as a ${expected.kind}: ${problem ?? conversion}`,
  );
}

const legacyScheme = "pkg/api/legacyscheme/scheme.go:30";

/** Upstream's servers of definitions and of API services have type registries of their own. */
function schemeOf(group: string): string {
  if (group === "apiextensions.k8s.io") return "pkg/apiserver/apiserver.go:55";
  return group === "apiregistration.k8s.io" ? "pkg/apiserver/scheme/scheme.go:28" : legacyScheme;
}

export function runDecode(value: Record<string, unknown>, expected: ExpectedKind): Decoded {
  if (expected.decode !== undefined) return expected.decode(value);
  if (findSchema(expected.schemaName) === undefined) {
    return { object: value, unknownFields: [], errors: [] };
  }
  return decode(expected.schemaName, value);
}

function textField(
  value: Record<string, unknown>,
  field: "apiVersion" | "kind",
  expected: ExpectedKind,
  fallback: string,
): string {
  const given = value[field];
  if (given === undefined || given === null || given === "") return fallback;
  if (typeof given === "string") return given;
  throw badRequest(
    `the object provided is unrecognized (must be of type ${expected.kind}): ${noKind}json: cannot unmarshal ${jsonTypeOf(given)} into Go struct field .${field} of type string`,
  );
}

function parseJson(text: string, isTyped: boolean): ParsedBody<unknown> {
  const value: unknown = JSON.parse(text);
  if (isWithoutRepeats(text, value)) return { value, strictProblems: unknownFieldTexts };
  const duplicates = findDuplicateFields(text);
  if (duplicates.length === 0) return { value, strictProblems: unknownFieldTexts };
  return {
    value: parseMerging(text),
    strictProblems: (unknown) =>
      isTyped
        ? strictTexts(fieldsInOrder(text, unknown))
        : [...duplicateFieldTexts(duplicates), ...unknownFieldTexts(unknown)],
  };
}

function readProtobuf(body: Uint8Array, refuse: Refusal): unknown {
  if (!isProtobufEnvelope(body)) throw refuse(notProtobuf);
  const value = decodeProtobufBody(body, schemaNameOfKind);
  if (isValueTooDeep(value)) throw badRequest(tooDeep);
  return value;
}

function cannotBeHandled(expected: ExpectedKind, why: string): StatusError {
  return badRequest(
    `${expected.kind} in version ${JSON.stringify(expected.version)} cannot be handled as a ${expected.kind}: ${why}`,
  );
}

function unrecognized(kind: string, why: string, body: Uint8Array): StatusError {
  // Upstream shows what looks like JSON as it is, anything else in hexadecimal.
  if (body.byteLength === 0) return unrecognizedAs(kind, why, "<empty>");
  const head = Buffer.from(body.subarray(0, 30)).toString(body[0] === 0x7b ? "utf8" : "hex");
  const shown = body.byteLength > 30 ? `${head} ...` : head;
  return unrecognizedAs(kind, why, shown);
}

function unrecognizedAs(kind: string, why: string, shown: string): StatusError {
  return badRequest(`the object provided is unrecognized (must be of type ${kind}): ${why} (${shown})`);
}

export type FieldValidation = "Ignore" | "Warn" | "Strict";
