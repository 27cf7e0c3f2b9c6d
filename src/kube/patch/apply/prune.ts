/**
 * Removes the fields that an applier has given up. No specification says what happens to partly owned elements or across
 * API versions, so this file follows the steps of sigs.k8s.io/structured-merge-diff (see NOTICE).
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { isObject, setMember } from "#lib/base/json.ts";
import type { JsonObject } from "#lib/base/json.ts";
import { fieldsOf } from "./compare.ts";
import { childrenOf, difference, intersection, isEmpty, isMember, nodeOf, union } from "./field-set.ts";
import type { FieldSet } from "./field-set.ts";
import type { Manager, Managers, Versions } from "./managers.ts";
import { elementSchema, resolveSchema } from "./schema-tree.ts";
import type { SchemaLookup } from "./schema-tree.ts";
import { isNamedField, listElement, memberOrDeduced, shapeOf } from "./typed-shape.ts";

/**
 * Removes the fields that were in the applier's last configuration but are not in this one, unless another manager owns
 * them.
 */
export function prune(
  merged: KubeObject,
  last: Manager | undefined,
  managers: Managers,
  request: { apiVersion: string; schema: Schema | undefined; versions?: Versions | undefined },
  lookup: SchemaLookup,
): KubeObject {
  const { apiVersion, schema, versions } = request;
  if (last === undefined || isEmpty(last.fields)) return merged;
  const schemaOf = (version: string) =>
    version === apiVersion || versions === undefined ? { schema } : versions.find(version);
  const toVersion = (object: KubeObject, version: string) =>
    versions === undefined || object.apiVersion === version ? object : versions.convert(object, version);
  const lastSchema = schemaOf(last.apiVersion);
  if (lastSchema === undefined) return merged;

  const mergedInLastVersion = toVersion(merged, last.apiVersion);
  const lastType = new TypedObject(lastSchema.schema, lookup);
  const lastFields = lastType.named(last.fields);
  let pruned = lastType.without(mergedInLastVersion, lastFields);
  const ownedByVersion = new Map<string, FieldSet>([[last.apiVersion, {}]]);
  for (const each of managers.values())
    ownedByVersion.set(each.apiVersion, union(ownedByVersion.get(each.apiVersion) ?? {}, each.fields));
  for (const [version, owned] of ownedByVersion) {
    const found = schemaOf(version);
    if (found === undefined) continue;
    const typed = new TypedObject(found.schema, lookup);
    const all = toVersion(mergedInLastVersion, version);
    const kept = union(typed.fields(toVersion(pruned, version)), typed.named(owned));
    pruned = typed.without(all, difference(typed.fields(all), kept));
  }
  const prunedFields = difference(
    lastType.fields(mergedInLastVersion),
    lastType.fields(toVersion(pruned, last.apiVersion)),
  );
  return toVersion(lastType.without(mergedInLastVersion, intersection(prunedFields, lastFields)), apiVersion);
}

/** Field set operations for one schema. Its sets include every struct field that has a descendant in the set. */
class TypedObject {
  readonly #schema: Schema | undefined;
  readonly #lookup: SchemaLookup;

  constructor(schema: Schema | undefined, lookup: SchemaLookup) {
    this.#schema = resolveSchema(schema, lookup);
    this.#lookup = lookup;
  }

  named(set: FieldSet): FieldSet {
    return withNamedFields(set, this.#schema, this.#lookup);
  }

  fields(object: KubeObject): FieldSet {
    return this.named(fieldsOf(object, this.#schema, this.#lookup));
  }

  without(object: KubeObject, set: FieldSet): KubeObject {
    return (removeFields(object, set, this.#schema, this.#lookup) ?? {}) as KubeObject;
  }
}

/** Returns the value without the fields in `set`, or undefined if nothing remains. An emptied member becomes null. */
function removeFields(
  value: unknown,
  set: FieldSet,
  schema: Schema | undefined,
  lookup: SchemaLookup,
): unknown {
  const shape = shapeOf(schema, value);
  if (shape === "granular-map") {
    if (!isObject(value)) return undefined;
    const result: JsonObject = {};
    for (const key of Object.keys(value)) {
      const node = set[`f:${key}`];
      if (node === undefined) setMember(result, key, value[key]);
      else if (!isMember(node)) {
        const kept = removeFields(value[key], node, memberOrDeduced(schema, key, lookup), lookup);
        setMember(result, key, kept ?? null);
      }
    }
    return Object.keys(result).length === 0 ? undefined : result;
  }
  if ((shape === "set" || shape === "keyed-list") && schema !== undefined) {
    if (!Array.isArray(value)) return undefined;
    const items = elementSchema(schema, lookup);
    const result: unknown[] = [];
    for (const element of value) {
      const node = set[listElement(schema, shape, element, lookup)];
      if (node === undefined) result.push(element);
      else if (!isMember(node)) result.push(removeFields(element, node, items, lookup) ?? {});
    }
    return result.length === 0 ? undefined : result;
  }
  return shape === "scalar" ? value : undefined;
}

/** Returns the set extended with every struct field that has a descendant in it. */
function withNamedFields(set: FieldSet, schema: Schema | undefined, lookup: SchemaLookup): FieldSet {
  const result: Record<string, FieldSet> = {};
  for (const element of Object.keys(set)) {
    if (element === ".") continue;
    const node = set[element] as FieldSet;
    const key = element.slice(2);
    const isField = element.startsWith("f:");
    const childSchema = isField ? memberOrDeduced(schema, key, lookup) : elementSchema(schema, lookup);
    const children = childrenOf(node);
    const expanded = isEmpty(children) ? children : withNamedFields(children, childSchema, lookup);
    const member = isMember(node) || (isField && isNamedField(schema, key));
    const kept = nodeOf(member, expanded);
    if (kept !== undefined) result[element] = kept;
  }
  return result;
}
