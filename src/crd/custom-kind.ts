/**
 * A custom resource as a kind: what built-in kinds say in a literal is here made from one version of a
 * CustomResourceDefinition.
 */
import type { Decoded } from "#kinds/decode.ts";
import { invalid } from "#kinds/field-error.ts";
import type { FieldError } from "#kinds/field-error.ts";
import type { AnyKind, StrategyContext, Subresource } from "#kinds/kind.ts";
import { standardFinalizerErrors } from "#kinds/metadata.ts";
import type { KubeObject } from "#kinds/object.ts";
import type { Schema } from "#kinds/schema.ts";
import { equalJson, isObject } from "#base/json.ts";
import { RuleSet } from "#cel/rule-set.ts";
import { compareVersions } from "#kinds/version-order.ts";
import { applySchemaDefaults, decodeCustom } from "./decode-custom.ts";
import type { CustomResourceDefinition, CustomVersion } from "./definition.ts";
import { goText, goTypeName } from "#kinds/go/json-value.ts";
import { parseJsonPath } from "./json-path.ts";
import { firstValueAt } from "./json-path-values.ts";
import { columnsOf, scaleColumns } from "./printer-columns.ts";
import { structuralSchema } from "./structural.ts";
import { validateInvariants, validateValue } from "./validate-value.ts";

export interface CustomKind {
  kind: AnyKind;
  schema: Schema;
  decode(value: Record<string, unknown>): Decoded;
}

/** Discovery's order of verbs for custom resources. */
const verbs = ["delete", "deletecollection", "get", "list", "patch", "create", "update", "watch"] as const;

export function customKind(crd: CustomResourceDefinition, version: CustomVersion): CustomKind {
  const { group, scope, names } = crd.spec;
  const schema = structuralSchema(version.schema?.openAPIV3Schema);
  const rules = new RuleSet(schema);
  const hasStatus = version.subresources?.status !== undefined;
  const scale = version.subresources?.scale;
  const check = (object: KubeObject, old: KubeObject | undefined, warn?: (text: string) => void) =>
    validate(object, old, schema, rules, version, warn);
  const kind: AnyKind = {
    group,
    version: version.name,
    kind: names.kind,
    plural: names.plural,
    singular: names.singular ?? names.kind.toLowerCase(),
    ...(names.shortNames === undefined ? {} : { shortNames: names.shortNames }),
    ...(names.categories === undefined ? {} : { categories: names.categories }),
    namespaced: scope === "Namespaced",
    schemaName: "",
    verbs,
    looseFinalizers: true,
    metadataChecks: ["change"],
    ...(version.deprecated === true
      ? { deprecations: [version.deprecationWarning ?? deprecationOf(crd, version.name)] }
      : {}),
    unconditionalUpdate: false,
    applyDefaults(object: KubeObject) {
      applySchemaDefaults(object, schema);
    },
    prepareCreate(object: KubeObject) {
      if (hasStatus) delete object["status"];
      object.metadata.generation = 1;
    },
    prepareUpdate(object: KubeObject, old: KubeObject) {
      if (hasStatus) keep(object, old, "status");
      countGeneration(object, old);
    },
    validate: (object: KubeObject) => check(object, undefined),
    validateUpdate: check,
    // Upstream gives what it reads the defaults once more: so a status that was dropped has its own.
    canonicalize(object: KubeObject) {
      applySchemaDefaults(object, schema);
    },
    warnings: finalizerWarnings,
    subresources: subresourcesOf(hasStatus, scale !== undefined, check),
    ...(scale === undefined
      ? {}
      : {
          scale: {
            specReplicasPath: scale.specReplicasPath ?? "",
            statusReplicasPath: scale.statusReplicasPath ?? "",
            labelSelectorPath: scale.labelSelectorPath ?? "",
            columns: scaleColumns,
          },
        }),
    fieldSelectors: fieldSelectorsOf(version),
    columns: columnsOf(version.additionalPrinterColumns),
    resetFields: hasStatus ? ["status"] : [],
  };
  return { kind, schema, decode: (value) => decodeCustom(value, schema) };
}

/** What is said of a deprecated version without a text of its own. Names the newest version to go to. */
function deprecationOf(
  { spec: { group, names, versions } }: CustomResourceDefinition,
  version: string,
): string {
  const newer = versions
    .filter((each) => each.served && each.deprecated !== true && compareVersions(each.name, version) > 0)
    .toSorted((left, right) => compareVersions(right.name, left.name));
  const use = newer[0] === undefined ? "" : `; use ${group}/${newer[0].name} ${names.kind}`;
  return `${group}/${version} ${names.kind} is deprecated${use}`;
}

function subresourcesOf(
  hasStatus: boolean,
  hasScale: boolean,
  check: (object: KubeObject, old: KubeObject | undefined) => FieldError[],
): Record<string, Subresource> {
  const objectVerbs = ["get", "patch", "update"] as const;
  return {
    ...(hasStatus
      ? {
          status: {
            verbs: objectVerbs,
            resetFields: ["spec", "metadata"],
            prepareUpdate(object: KubeObject, old: KubeObject, _context: StrategyContext) {
              for (const field of new Set([...Object.keys(object), ...Object.keys(old)]))
                if (!["metadata", "status", "kind", "apiVersion"].includes(field)) keep(object, old, field);
              const { managedFields, resourceVersion } = object.metadata;
              object.metadata = { ...old.metadata };
              if (resourceVersion !== undefined) object.metadata.resourceVersion = resourceVersion;
              if (managedFields === undefined) delete object.metadata.managedFields;
              else object.metadata.managedFields = managedFields;
            },
            validateUpdate: check,
          },
        }
      : {}),
    ...(hasScale
      ? {
          scale: {
            speaks: { group: "autoscaling", version: "v1", kind: "Scale" },
            verbs: objectVerbs,
            validateUpdate: check,
          },
        }
      : {}),
  };
}

/** Every change outside of metadata (and of a status that is a subresource) counts. */
function countGeneration(object: KubeObject, old: KubeObject): void {
  const content = ({ metadata: _metadata, ...rest }: KubeObject) => rest;
  const generation = old.metadata.generation ?? 0;
  object.metadata.generation = equalJson(content(object), content(old)) ? generation : generation + 1;
  if (object.metadata.generation === 0) delete object.metadata.generation;
}

function keep(object: KubeObject, old: KubeObject, field: string): void {
  if (old[field] === undefined) delete object[field];
  else object[field] = old[field];
}

function finalizerWarnings({ metadata }: KubeObject, old: KubeObject | undefined): string[] {
  return (metadata.finalizers ?? [])
    .filter((each) => old?.metadata.finalizers?.includes(each) !== true)
    .filter((each) => standardFinalizerErrors(each, "").length > 0)
    .map(
      (each) =>
        `metadata.finalizers: ${JSON.stringify(each)}: prefer a domain-qualified finalizer name to avoid accidental conflicts with other finalizer writers`,
    );
}

/** Errors after which rules are not evaluated: their expressions could not rely on the schema. */
const blocking = new Set([
  "FieldValueNotSupported",
  "FieldValueRequired",
  "FieldValueTooLong",
  "FieldValueTooMany",
  "FieldValueTypeInvalid",
]);

function validate(
  object: KubeObject,
  old: KubeObject | undefined,
  schema: Schema,
  rules: RuleSet,
  version: CustomVersion,
  warn?: (text: string) => void,
): FieldError[] {
  const errors = validateValue(object, schema, "", old);
  errors.push(...validateScale(object, version));
  errors.push(...validateInvariants(object, schema));
  if (rules.isEmpty) return errors;
  if (errors.some((each) => blocking.has(each.reason))) {
    errors.push(
      invalid(
        "<nil>",
        null,
        "some validation rules were not checked because the object was invalid; correct the existing errors to complete validation",
      ),
    );
    return errors;
  }
  return [...errors, ...rules.validate(object, old, warn)];
}

function validateScale(object: KubeObject, version: CustomVersion): FieldError[] {
  const scale = version.subresources?.scale;
  const errors: FieldError[] = [];
  for (const path of [scale?.specReplicasPath, scale?.statusReplicasPath]) {
    if (path === undefined) continue;
    const replicas = countAt(object, path);
    if (replicas === undefined) continue;
    if (typeof replicas === "string") {
      errors.push(invalid(path, 0, replicas));
      continue;
    }
    if (replicas < 0) errors.push(invalid(path, replicas, "should be a non-negative integer"));
    else if (replicas > 2_147_483_647)
      errors.push(invalid(path, replicas, "should be less than or equal to 2147483647"));
  }
  return errors;
}

/** The whole number at a path like ".spec.replicas"; what is wrong, in words, where something else is there. */
function countAt(object: KubeObject, path: string): number | string | undefined {
  const names = path.split(".").slice(1);
  const wrong = (depth: number, value: unknown, expected: string): string => {
    const at = `.${names.slice(0, depth).join(".")}`;
    return `${at} accessor error: ${goText(value)} is of the type ${goTypeName(value)}, expected ${expected}`;
  };
  let value: unknown = object;
  for (const [depth, name] of names.entries()) {
    if (value === null) return undefined;
    if (!isObject(value)) return wrong(depth + 1, value, "map[string]interface{}");
    if (!Object.hasOwn(value, name)) return undefined;
    value = value[name];
  }
  return Number.isInteger(value) ? (value as number) : wrong(names.length, value, "int64");
}

function fieldSelectorsOf(version: CustomVersion): Record<string, (object: KubeObject) => string> {
  const result: Record<string, (object: KubeObject) => string> = {};
  for (const { jsonPath } of version.selectableFields ?? []) {
    const path = parseJsonPath(jsonPath);
    if (path === undefined) continue;
    result[jsonPath.replace(/^\./, "")] = (object) => {
      const value = firstValueAt(path, object);
      return value === undefined ? "" : String(value as string);
    };
  }
  return result;
}
