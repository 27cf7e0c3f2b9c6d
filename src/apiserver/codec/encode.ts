/**
 * Encodes handler results as HTTP responses. Stored bytes are sent unchanged unless the client requests another version
 * or format, a Table, or only metadata.
 */
import { listKindOf } from "#kube/kinds/kind.ts";
import type { HttpResponse } from "#lib/base/http.ts";
import type { Clock } from "#lib/base/ports.ts";
import type { Column } from "#kube/kinds/kind.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { HandlerResult, ListPage } from "./handler-result.ts";
import type { Resource } from "#apiserver/registry/registry.ts";
import { badRequest, notImplementedError } from "#lib/base/status.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { Entry } from "#apiserver/registry/cache/entry.ts";
import { residentOf } from "#apiserver/registry/cache/evictable-entry.ts";
import { shouldStream, listBody, StreamedList } from "./list-body.ts";
import { encodeListChunks } from "./list-chunks.ts";
import { entryBytes, entryMetadata, entryObject } from "#apiserver/registry/served-entry.ts";
import type { Representation } from "./negotiate.ts";
import { encodeProtobuf } from "./protobuf-object.ts";
import { partialMetadata, plainTableKind, rowOf, tableHead, tableOf } from "./table.ts";
import type { IncludeObject } from "./table.ts";
import { toYaml } from "#kube/yaml/write.ts";

export interface EncodeContext {
  query: URLSearchParams;
  nowMs: number;
  clock: Clock;
}

export function encodeResult(
  result: HandlerResult,
  representation: Representation,
  context: EncodeContext,
): HttpResponse {
  switch (result.type) {
    case "raw":
      return result.response;
    case "entry":
      return encodeEntry(result, representation, context);
    case "list":
      return encodeList(result.resource, result.list, representation, context);
    case "object":
      return encodeResponse(result.status, transformResult(result, representation, context), representation);
  }
}

function encodeEntry(
  { status, resource, entry }: HandlerResult & { type: "entry" },
  representation: Representation,
  context: EncodeContext,
): HttpResponse {
  if (representation.as === undefined && isCompactJson(representation))
    return { status, headers: { "content-type": jsonType }, body: entryBytes(resource, entry, "", "\n") };
  const object = entryObject(resource, entry);
  return encodeResponse(status, transformObject(resource, object, representation, context), representation);
}

function encodeList(
  resource: Resource,
  list: ListPage,
  representation: Representation,
  context: EncodeContext,
): HttpResponse {
  const { entries, load } = list;
  const metadata = listMetadata(list);
  if (representation.as === undefined && isCompactJson(representation)) {
    const text = JSON.stringify(listHead(resource, metadata)).slice(0, -1);
    const body = listBody(`${text},"items":[`, resource, list);
    return { status: 200, headers: { "content-type": jsonType }, body };
  }
  const shape = shapeOf(resource, metadata, representation, context);
  const toObject = representation.as?.kind === "PartialObjectMetadataList" ? entryMetadata : entryObject;
  if (shouldStream(entries)) {
    const toItem = (entry: Entry): unknown => shape.item(toObject(resource, entry));
    const body = new StreamedList(
      encodeListChunks({ ...shape, entries, load, toItem }, representation, context.clock),
    );
    return { status: 200, headers: { "content-type": contentTypeOf(representation) }, body };
  }
  const objects = entries.map((entry) => toObject(resource, residentOf(entry)));
  return encodeResponse(200, shape.build(objects), representation);
}

/**
 * Checks a Trivet-specific parameter that the dashboard sends. It omits managedFields from tables and enables
 * compression of small responses.
 */
export function wantsCompactResponse(query: URLSearchParams): boolean {
  return query.get("managedFields") === "false";
}

const jsonType = "application/json";

function isCompactJson({ format, pretty }: Representation): boolean {
  return format === "json" && !pretty;
}

/** Transforms an object that is not stored, or a list of such objects, to the requested representation. */
function transformResult(
  { resource, object, columns }: HandlerResult & { type: "object" },
  representation: Representation,
  context: EncodeContext,
): unknown {
  if (representation.as === undefined || object["kind"] === "Status") return object;
  const { items, metadata } = object as KubeObject & { items?: unknown };
  return resource !== undefined && Array.isArray(items)
    ? shapeOf(resource, metadata, representation, context).build(items as KubeObject[])
    : transformObject(resource, object as KubeObject, representation, context, { columns });
}

/** Serializes a value as a response in the requested format. */
export function encodeResponse(status: number, value: unknown, representation: Representation): HttpResponse {
  const headers = { "content-type": contentTypeOf(representation) };
  if (representation.format === "protobuf")
    return { status, headers, body: encodeProtobuf(value as Record<string, unknown>) };
  if (representation.format === "yaml") return { status, headers, body: Buffer.from(toYaml(value)) };
  // Upstream appends a newline only to compact JSON.
  const text = representation.pretty ? JSON.stringify(value, undefined, 2) : `${JSON.stringify(value)}\n`;
  return { status, headers, body: Buffer.from(text) };
}

function contentTypeOf({ format }: Representation): string {
  if (format === "protobuf") return "application/vnd.kubernetes.protobuf";
  return format === "yaml" ? "application/yaml" : jsonType;
}

/** Returns a list without its items. Custom resource lists always have `continue`, even if it is empty. */
function listHead({ kind, groupVersion, custom }: Resource, metadata: object): Record<string, unknown> {
  return {
    kind: listKindOf(kind),
    apiVersion: groupVersion,
    metadata: custom ? { continue: "", ...metadata } : metadata,
  };
}

function listMetadata(list: ListPage): Record<string, unknown> {
  return {
    resourceVersion: list.resourceVersion,
    ...(list.continue === undefined ? {} : { continue: list.continue }),
    ...(list.remainingItemCount === undefined ? {} : { remainingItemCount: list.remainingItemCount }),
  };
}

/** Builds one representation of a list, either all at once or item by item. */
interface ListShape {
  /** All fields except the items. */
  head: Record<string, unknown>;
  field: "items" | "rows";
  item(object: KubeObject): unknown;
  build(objects: readonly KubeObject[]): Record<string, unknown>;
}

function shapeOf(
  resource: Resource,
  metadata: object,
  { as }: Representation,
  context: EncodeContext,
): ListShape {
  const { kind } = resource;
  if (as?.kind === "PartialObjectMetadata") {
    throw new StatusError(
      "NotAcceptable",
      `you requested PartialObjectMetadata, but the requested object is a list (*${goListType(resource)})`,
    );
  }
  const apiVersion = `meta.k8s.io/${as?.version ?? ""}`;
  if (as?.kind === "Table") {
    const include = includeObject(context.query);
    const managedFields = !wantsCompactResponse(context.query);
    const options = { apiVersion, include, nowMs: context.nowMs, metadata, managedFields };
    return {
      head: tableHead(kind, options),
      field: "rows",
      item: (object) => rowOf(kind, object, options),
      build: (objects) => tableOf(kind, objects, options),
    };
  }
  const head =
    as === undefined
      ? listHead(resource, metadata)
      : { kind: "PartialObjectMetadataList", apiVersion, metadata };
  const item = (object: KubeObject): unknown => {
    if (as !== undefined) return partialMetadata(kind, object, apiVersion);
    if (resource.custom) return object;
    const { kind: _kind, apiVersion: _apiVersion, ...rest } = object;
    return rest;
  };
  // Upstream appends to a nil slice, so an empty metadata list has `items: null`.
  const build = (objects: readonly KubeObject[]) => ({
    ...head,
    items: as !== undefined && objects.length === 0 ? null : objects.map(item),
  });
  return { head, field: "items", item, build };
}

export function transformObject(
  resource: Resource | undefined,
  object: KubeObject,
  representation: Representation,
  context: { query: URLSearchParams; nowMs: number },
  options: { headers?: boolean; columns?: readonly Column[] | undefined } = {},
): unknown {
  const as = representation.as;
  if (as === undefined) return object;
  const apiVersion = `meta.k8s.io/${as.version}`;
  switch (as.kind) {
    case "Table":
      return tableOf(resource?.kind ?? plainTableKind(object, options.columns), [object], {
        apiVersion,
        include: includeObject(context.query),
        nowMs: context.nowMs,
        metadata:
          object.metadata.resourceVersion === undefined
            ? {}
            : { resourceVersion: object.metadata.resourceVersion },
        headers: options.headers ?? true,
      });
    case "PartialObjectMetadata":
      return partialMetadata(resource?.kind ?? plainTableKind(object), object, apiVersion);
    case "PartialObjectMetadataList":
      throw new StatusError(
        "NotAcceptable",
        `you requested PartialObjectMetadataList, but the requested object is not a list (*${resource === undefined ? goType(object.apiVersion?.split("/").at(-2) ?? "", object.kind ?? "") : goListType(resource).replace(/List$/, "")})`,
      );
    default:
      throw notImplementedError(String(as.kind));
  }
}

/** Returns upstream's internal Go type for a list, as its error messages print it. */
function goListType(resource: Resource): string {
  const { kind, internalGroup: group = resource.kind.group } = resource.kind;
  if (resource.custom) return "unstructured.UnstructuredList";
  return goType(group, `${kind}List`);
}

function goType(group: string, kind: string): string {
  return `${group.split(".")[0] || "core"}.${kind}`;
}

function includeObject(query: URLSearchParams): IncludeObject {
  const value = query.get("includeObject");
  if (value === null || value === "") return "Metadata";
  if (value === "Metadata" || value === "Object" || value === "None") return value;
  throw badRequest(
    `Unable to convert to Table as requested: includeObject: Invalid value: ${JSON.stringify(value)}: must be 'Metadata', 'Object', 'None', or empty`,
  );
}

/** Returns a plain text error, with the headers that Go's `http.Error` sends. */
export function textResponse(status: number, message: string): HttpResponse {
  const headers = { "content-type": "text/plain; charset=utf-8", "x-content-type-options": "nosniff" };
  return { status, headers, body: Buffer.from(`${message}\n`) };
}
