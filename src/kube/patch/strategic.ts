/**
 * Implements strategic merge patch: a merge patch in which lists can merge by key, with the directives $patch,
 * $retainKeys, $setElementOrder/x and $deleteFromPrimitiveList/x. Each object of a patch is read as a sequence of edits,
 * and an edit maps the old value of one field to its new value. Results and error messages match upstream's.
 */
import { jsonTypeOf } from "#kube/kinds/json-error.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { findSchema } from "#kube/kinds/schemas.ts";
import { goText, goTypeName } from "#kube/kinds/go/json-value.ts";
import { unclassifiedError } from "#lib/base/status.ts";
import { elementSchema, memberSchema, resolveSchema } from "./apply/schema-tree.ts";
import type { SchemaLookup } from "./apply/schema-tree.ts";
import { arrange, asList, asObject, checkUniform, identityOf } from "./strategic-lists.ts";
import { cloneJson, isObject, getOwn, setMember } from "#lib/base/json.ts";
import type { JsonObject } from "#lib/base/json.ts";

/**
 * The document is not modified, and the result shares no objects with it. The patch is consumed: parts of it move into
 * the result, and parts that a directive has merged are deleted. Upstream quotes the remaining patch if the result
 * fails to decode.
 */
export function applyStrategicMergePatch(
  doc: JsonObject,
  patch: unknown,
  schema: Schema | undefined,
  lookup: SchemaLookup = findSchema,
): JsonObject {
  if (patch === null) return cloneJson(doc);
  if (!isObject(patch)) {
    throw new StatusError(
      "BadRequest",
      `json: cannot unmarshal ${jsonTypeOf(patch)} into Go value of type map[string]interface {}`,
    );
  }
  return patchObject(cloneJson(doc), patch, {
    schema: resolveSchema(schema, lookup),
    lookup,
    budget: { visits: maxVisits },
  });
}

const directive = "$patch";
const deletePrefix = "$deleteFromPrimitiveList";
const orderPrefix = "$setElementOrder";
/** A patch that repeats a merge key merges into the same lists again and again, which takes quadratic time. */
const maxVisits = 2_000_000;

/** The value of `$patch`, or "edit" for an object without it. */
type Verb = "edit" | "delete" | "replace";

interface FieldType {
  schema: Schema | undefined;
  lookup: SchemaLookup;
  /** How many more list elements the whole patch may visit. */
  budget: { visits: number };
}

/** Undefined stands for an absent field, as the old value and as the new one. The old value may be mutated. */
type Edit = (old: unknown, type: FieldType) => unknown;

function patchObject(
  target: JsonObject,
  patch: JsonObject,
  { schema, lookup, budget }: FieldType,
): JsonObject {
  const verb = verbOf(patch);
  if (verb === "replace") delete patch[directive];
  if (verb !== "edit") return verb === "replace" ? patch : {};
  for (const [field, edit] of editsOf(patch, target)) {
    const old = getOwn(target, field);
    if (Array.isArray(old) && (budget.visits -= old.length) < 0)
      throw new StatusError("RequestEntityTooLarge", `the patch merges more than ${maxVisits} list elements`);
    store(target, field, edit(old, { schema: memberSchema(schema, field, lookup), lookup, budget }));
  }
  return target;
}

function* editsOf(patch: JsonObject, target: JsonObject): Iterable<[field: string, edit: Edit]> {
  for (const field of unretainedFields(patch, target)) yield [field, assign(null)];
  // An order includes the change to its list, so it must be read first.
  for (const key of Object.keys(patch).filter((each) => each.startsWith(orderPrefix))) {
    const order = asList(take(patch, key));
    const field = fieldOf(key, orderPrefix, "setElementOrder list");
    yield [field, assignInOrder(take(patch, field), order)];
  }
  for (const key of Object.keys(patch))
    yield key.startsWith(deletePrefix)
      ? [fieldOf(key, deletePrefix, "primitive list"), subtract(patch[key])]
      : [key, assign(patch[key])];
}

/** The edit `field: change`. */
function assign(change: unknown): Edit {
  return (old, type) => {
    if (change === null) return undefined;
    if (goTypeName(old) !== goTypeName(change)) return asLiteral(dropNulls(change));
    if (Array.isArray(change) && hasStrategy(type, "merge")) return patchList(asList(old), change, type);
    return isObject(change) && !hasStrategy(type, "replace")
      ? patchObject(asObject(old), change, type)
      : change;
  };
}

/** The edit `$deleteFromPrimitiveList/field: change`. Upstream merges anything but a list of scalars instead. */
function subtract(change: unknown): Edit {
  return (old, type) => {
    if (change !== null && goTypeName(old) !== goTypeName(change)) return old;
    if (!Array.isArray(old) || !Array.isArray(change)) return assign(change)(old, type);
    if (isObject(old[0] ?? change[0])) return patchList(old, change, type);
    checkUniform(old, change);
    const unwanted = new Set(change);
    return old.filter((each) => !unwanted.has(each));
  };
}

/** The edit `$setElementOrder/field: order`, with `field: change` if the patch has that too. */
function assignInOrder(change: unknown, order: unknown[]): Edit {
  return (old, type) => {
    const [live, changes, mergeKey] = [asList(old), asList(change), mergeKeyOf(type)];
    if (order.length > 0 && !agreesWithOrder(changes, order, mergeKey))
      throw unclassifiedError(
        `The order in patch list:\n${goText(changes)}\n doesn't match ${orderPrefix} list:\n${goText(order)}\n`,
      );
    const value =
      old === undefined ? asLiteral(change) : change === undefined ? old : assign(change)(old, type);
    if (value === undefined) return undefined;
    if (live.length + changes.length === 0) throw unclassifiedError("no elements in any of the given slices");
    checkUniform(live, changes);
    return arrange(asList(value), order, live, mergeKey);
  };
}

/** True if the changes are a subsequence of the order. Only deletions may follow the order's last element. */
function agreesWithOrder(changes: unknown[], order: unknown[], mergeKey: string): boolean {
  let unread = 0;
  return changes
    .filter((each) => mergeKey === "" || asObject(each)[directive] !== "delete")
    .every((each) => {
      while (unread < order.length)
        if (hasDirective(each) || identityOf(each, mergeKey) === identityOf(order[unread++], mergeKey))
          return true;
      return false;
    });
}

/** A list of scalars is patched as a set, and a list of objects as a table whose primary key is the merge key. */
function patchList(live: unknown[], changes: unknown[], type: FieldType): unknown[] {
  checkUniform(live, changes);
  if (!isObject(live[0] ?? changes[0]))
    return arrange([...new Set([...live, ...changes])], changes, live, "");
  const mergeKey = mergeKeyOf(type);
  if (mergeKey === "") throw unclassifiedError("cannot merge lists without merge key for type struct");
  const byVerb: Record<Verb, JsonObject[]> = { edit: [], delete: [], replace: [] };
  for (const each of changes.map(asObject)) {
    if (each[directive] === "merge")
      throw unclassifiedError("merging lists cannot yet be specified in the patch");
    byVerb[verbOf(each)].push(each);
  }
  const edits = byVerb.edit;
  const deleted = new Set(byVerb.delete.map((each) => identityOf(each, mergeKey)));
  if (byVerb.replace.length > 0) return arrange(edits, [], edits, mergeKey);
  const survivors = live.map(asObject).filter((each) => !deleted.has(each[mergeKey]));
  const rows = [...survivors];
  const rowType = { ...type, schema: elementSchema(type.schema, type.lookup) };
  const rowsByIdentity = new Map(rows.toReversed().map((each) => [each[mergeKey], each]));
  for (const edit of edits) {
    const row = rowsByIdentity.getOrInsert(identityOf(edit, mergeKey), edit);
    if (row === edit) rows.push(edit);
    else patchObject(row, edit, rowType);
  }
  return arrange(rows, edits, survivors, mergeKey);
}

/** Returns the target's fields that `$retainKeys` omits. It must list every field that the patch sets. */
function unretainedFields(patch: JsonObject, target: JsonObject): string[] {
  const listed = take(patch, "$retainKeys");
  if (listed === undefined) return [];
  if (!Array.isArray(listed)) throw badFormat("retainKeys");
  const retained = new Set(listed);
  const omitted = (object: JsonObject) => Object.keys(object).filter((key) => !retained.has(key));
  const setsField = (key: string) =>
    patch[key] !== null && !key.startsWith(deletePrefix) && !key.startsWith(orderPrefix);
  if (omitted(patch).some(setsField)) throw badFormat("retainKeys");
  return omitted(target);
}

/**
 * Turns a part of the patch that has nothing to merge with into a plain value. Objects with `$patch` vanish, and other
 * directives remain as unknown fields.
 */
function asLiteral(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(asLiteral).filter((each) => each !== undefined);
  if (!isObject(value)) return value;
  if (hasDirective(value)) return undefined;
  for (const key of Object.keys(value)) store(value, key, asLiteral(value[key]));
  return value;
}

function dropNulls(value: unknown): unknown {
  if (Array.isArray(value)) value.forEach(dropNulls);
  if (isObject(value))
    for (const key of Object.keys(value)) store(value, key, dropNulls(value[key]) ?? undefined);
  return value;
}

function verbOf(patch: JsonObject): Verb {
  const verb = patch[directive];
  if (verb === undefined || verb === "delete" || verb === "replace") return verb ?? "edit";
  const text = typeof verb === "string" ? verb : `%!s(${goTypeName(verb)}=${goText(verb)})`;
  throw unclassifiedError(`unknown patch type: ${text} in map: ${goText(patch)}`);
}

function hasDirective(value: unknown): boolean {
  return isObject(value) && Object.hasOwn(value, directive);
}

function fieldOf(key: string, prefix: string, description: string): string {
  if (key[prefix.length] !== "/") throw badFormat(description);
  return key.slice(prefix.length + 1);
}

function hasStrategy({ schema }: FieldType, strategy: "merge" | "replace"): boolean {
  return schema?.["x-kubernetes-patch-strategy"]?.includes(strategy) === true;
}

function mergeKeyOf({ schema }: FieldType): string {
  return schema?.["x-kubernetes-patch-merge-key"] ?? "";
}

function take(patch: JsonObject, key: string): unknown {
  const value = getOwn(patch, key);
  if (value !== undefined) delete patch[key];
  return value;
}

function store(object: JsonObject, key: string, value: unknown): void {
  if (value === undefined) delete object[key];
  else setMember(object, key, value);
}

function badFormat(description: string): StatusError {
  return new StatusError("BadRequest", `invalid patch format of ${description}`);
}
