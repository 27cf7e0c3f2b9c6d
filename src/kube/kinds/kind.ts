/**
 * Defines `KindDefinition`, which describes one Kubernetes resource completely in a single literal. Discovery, OpenAPI,
 * tables, storage, the CLI and the dashboard all read these literals from the registry, `#kinds/all.ts`. No other
 * module keeps a list of kinds.
 *
 * The strategy functions run in upstream's order (k8s.io/apiserver, pkg/registry/rest):
 * - create: applyDefaults, dropDisabledFields, prepareCreate, validate, warnings, canonicalize
 * - update: applyDefaults, dropDisabledFields, prepareUpdate, validateUpdate, warnings, canonicalize
 *
 * They may mutate `object`, which is the API server's own copy. They must never mutate `old`.
 */
import type { Int64 } from "#lib/base/exact-json.ts";
import type { FieldError } from "./field-error.ts";
import type { KubeObject } from "./object.ts";

/** The API verbs, in discovery order. */
export type Verb = "create" | "delete" | "deletecollection" | "get" | "list" | "patch" | "update" | "watch";

/** Verbs of an ordinary stored resource. */
const allVerbs: readonly Verb[] = [
  "create",
  "delete",
  "deletecollection",
  "get",
  "list",
  "patch",
  "update",
  "watch",
];

/** The request information that is available to strategy functions. */
export interface StrategyContext {
  /** Returns a new UUID, for kinds that generate their own name. */
  newUid(): string;
  /** The current time in RFC 3339 format, in UTC with second precision. */
  now: string;
  user: {
    name: string;
    groups: readonly string[];
    uid?: string | undefined;
    extra?: Readonly<Record<string, readonly string[]>> | undefined;
  };
  /** Adds a warning to the response. The client receives it even if the object is later rejected. */
  warn: (text: string) => void;
  /** The namespace of the request; undefined for cluster-scoped kinds. */
  namespace: string | undefined;
}

/** Identifies a field of an OpenAPI definition such as "io.k8s.api.core.v1.PodSpec". */
export interface DocumentedField {
  definition: string;
  field: string;
}

export interface Column<T extends KubeObject = KubeObject> {
  name: string;
  type: "string" | "integer" | "number" | "boolean" | "date";
  format?: string;
  /** Either the text from upstream's printers, or the field whose documentation is used. */
  description: string | DocumentedField;
  /** A column with priority 0 is always shown. Priority 1 requires `-o wide`. */
  priority: number;
  /** The cell's JSON value. A date is shown as an age ("5m"), which is computed from nowMs. */
  cell(object: T, nowMs: number): unknown;
}

export interface RowCondition {
  type: "Completed";
  status: "True";
  reason: string;
  message: string;
}

/** A subresource that is served from the same stored object (status, scale, approval, resize, …). */
export interface Subresource<T extends KubeObject = KubeObject> {
  /** The subresource's kind, if it differs from the parent's (for example, autoscaling/v1 Scale). */
  responseKind?: { group: string; version: string; kind: string };
  verbs: readonly Verb[];
  /**
   * Restores from `old` all fields that this subresource must not change. It is absent for subresources that are not
   * object updates and have their own handlers (log, exec, binding, eviction, token).
   */
  prepareUpdate?(object: T, old: T, context: StrategyContext): void;
  /** See `KindDefinition.metadataChecks`. Defaults to ["ValidateObjectMetaUpdate"]. */
  metadataChecks?: readonly MetadataCheck[];
  /** Violations that are tolerated are passed to `warn` instead of being returned. */
  validateUpdate?(object: T, old: T, warn?: (text: string) => void): FieldError[];
  warnings?(object: T): string[];
  /** See `KindDefinition.resetFields`. Defaults to the spec for the status subresource. */
  resetFields?: readonly string[];
  /** Whether upstream can return the subresource as a Table. Defaults to true unless its only verb is create. */
  hasTable?: boolean;
}

export interface ScaleDescription {
  specReplicasPath: string;
  statusReplicasPath: string;
  /** Path of the selector: a LabelSelector object, a plain map, or a string. */
  labelSelectorPath: string;
  /** Defaults to `scaleColumns`. */
  columns?: readonly Column[];
}

export interface KindDefinition<T extends KubeObject = KubeObject> {
  group: string;
  version: string;
  kind: string;
  /** Set by a CRD. See `listKindOf`. */
  listKind?: string;
  plural: string;
  singular: string;
  shortNames?: readonly string[];
  categories?: readonly string[];
  namespaced: boolean;
  /** The group that messages use for a type that is served in two groups. Defaults to `group`. */
  internalGroup?: string;
  /** Name of the definition in the schema data, for example "io.k8s.api.apps.v1.Deployment". */
  schemaName: string;
  verbs: readonly Verb[];
  /** False for virtual kinds such as SelfSubjectAccessReview and TokenReview. Defaults to true. */
  stored?: boolean;
  /** Whether a PUT creates a missing object, as for Leases and Endpoints (upstream's AllowCreateOnUpdate). */
  createOnUpdate?: boolean;
  /** Whether a PUT may omit the resourceVersion. Defaults to true. */
  unconditionalUpdate?: boolean;
  /** A top-level field that clients compare byte for byte. It is serialized with `rawJson`. */
  rawField?: string;
  /**
   * The metadata checks that the kind's strategy runs on update, after the checks common to all kinds. As in upstream,
   * an error is reported once for each check that finds it. Defaults to ["ValidateObjectMetaUpdate", "ValidateObjectMeta"].
   */
  metadataChecks?: readonly MetadataCheck[];
  /** Finalizers need not be qualified by a domain. */
  looseFinalizers?: boolean;
  /** Warnings that are sent to every client that uses the kind. */
  deprecations?: readonly string[];
  /** Returns error details, or an empty list for a valid name. By default, a name must be a DNS subdomain. */
  validateName?(name: string, isPrefix: boolean, object: T): string[];
  /** Whether `generateName` is used as the name without a random suffix. */
  namesHaveNoSuffix?: boolean;
  /** Customizes how objects of this kind are deleted. */
  deletion?: {
    /** The policy if the client specifies none. Defaults to "background". "none" also overrides the client's policy. */
    defaultPropagation?: "orphan" | "background" | "none";
    /** Returns the grace period for kinds with graceful deletion (pods). `requestedSeconds` comes from the client. */
    gracePeriodSeconds?(object: T, requestedSeconds: Int64 | undefined): Int64;
    /** Adds finalizers or conditions on the first delete request. `now` has the format of `StrategyContext.now`. */
    prepareDelete?(object: T, now: string): void;
    /** Returns why a request to delete this single object is forbidden, or undefined if it is allowed. */
    forbiddenReason?(name: string): string | undefined;
  };
  applyDefaults?(object: T): void;
  /**
   * Returns a stored object with the defaults that earlier releases did not set. An update of the main resource starts
   * from it, so that such a default neither raises the generation nor becomes the writer's field.
   */
  withNewDefaults?(stored: T): T;
  /** Drops fields whose feature gate is off. Runs after managed fields are updated, and before the strategy. */
  dropDisabledFields?(object: T): void;
  prepareCreate?(object: T, context: StrategyContext): void;
  prepareUpdate?(object: T, old: T, context: StrategyContext): void;
  validate?(object: T): FieldError[];
  /** Violations that are tolerated are passed to `warn` instead of being returned. */
  validateUpdate?(object: T, old: T, warn?: (text: string) => void): FieldError[];
  warnings?(object: T, old: T | undefined): string[];
  canonicalize?(object: T): void;
  subresources?: Readonly<Record<string, Subresource<T>>>;
  scale?: ScaleDescription;
  /** The fields that field selectors support, in addition to metadata.name and metadata.namespace. */
  fieldSelectors?: Readonly<Record<string, (object: T) => string>>;
  columns: readonly Column<T>[];
  /** Extra cells that upstream's table rows contain after the last column. */
  cellsWithoutColumns?: readonly Column<T>[];
  /** Returns the conditions of the object's table row. */
  rowConditions?(object: T): RowCondition[] | undefined;
  /**
   * Annotations that exist only in this API version, to represent fields of the storage version. They are omitted from
   * metadata-only responses.
   */
  versionAnnotations?: readonly string[];
  /** Dotted paths of fields that a writer of the main resource never owns in managedFields. Usually ["status"]. */
  resetFields?: readonly string[];
}

/** A kind with its object type erased, as held by the registry. */
// oxlint-disable-next-line typescript/no-explicit-any -- methods of a kind take its own object type
export type AnyKind = KindDefinition<any>;

type Defaulted = "singular" | "verbs";

/** Completes a kind literal. `singular` defaults to the kind in lower case, and `verbs` to all verbs. */
export function defineKind<T extends KubeObject>(
  literal: Omit<KindDefinition<T>, Defaulted> & Partial<Pick<KindDefinition<T>, Defaulted>>,
): AnyKind {
  return { singular: literal.kind.toLowerCase(), verbs: allVerbs, ...literal };
}

/** Upstream's two metadata validators: the first checks as on creation, the second against the old object. */
export type MetadataCheck = "ValidateObjectMeta" | "ValidateObjectMetaUpdate";

export function listKindOf({ kind, listKind }: Pick<AnyKind, "kind" | "listKind">): string {
  return listKind ?? `${kind}List`;
}
