/**
 * Type-checks a ValidatingAdmissionPolicy's expressions against the kinds that it matches, and returns the warnings for
 * its status (k8s.io/apiserver, admission/plugin/policy/validating/typechecking.go).
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { findSchema, referencedName } from "#kube/kinds/schemas.ts";
import type { Resource, ResourceRegistry } from "#apiserver/registry/registry.ts";
import { composedTypes, requestTypes } from "#kube/cel/admission-types.ts";
import { compile } from "#kube/cel/compile.ts";
import { declaredType } from "#kube/cel/declared-type.ts";
import type { Environment } from "#kube/cel/language/environment.ts";
import { dynType } from "#kube/cel/language/types.ts";
import type { Type } from "#kube/cel/language/types.ts";
import { Failure } from "#kube/cel/language/values.ts";
import { environmentAt, storedExpressionsVersion } from "#kube/cel/versions.ts";
import { authorizerTypes } from "#kube/cel/library/authorizer.ts";
import { resourceOfKind } from "./policy-bindings.ts";
import type {
  ExpressionWarning,
  ValidatingAdmissionPolicy,
  ValidatingAdmissionPolicySpec,
} from "#kube/kinds/types/admissionregistration-v1.d.ts";

type Policy = ValidatingAdmissionPolicy & { spec: ValidatingAdmissionPolicySpec };

/** As in upstream, checking ends with the first rule that names this many kinds. */
const maxKinds = 10;
/** Fields nested deeper than this are dynamically typed, which bounds recursive schemas. */
const maxDepth = 12;
const dynamicSchema: Schema = { "x-kubernetes-int-or-string": true };

export function policyTypeWarnings(registry: ResourceRegistry, policy: KubeObject): ExpressionWarning[] {
  const { spec } = policy as Policy;
  const params = resourceOfKind(registry, spec.paramKind);
  const targets = kindsOf(registry, spec)
    .map((resource) => ({ title: formatGvk(resource), environment: environmentOf(resource, params, spec) }))
    .toSorted((a, b) => (a.title < b.title ? -1 : 1));
  const warnings: ExpressionWarning[] = [];
  const check = (fieldRef: string, text: string | undefined): void => {
    if (text === undefined || text.trim() === "") return;
    const found = targets.flatMap(({ title, environment }) => {
      const compiled = compile(text, environment);
      return compiled instanceof Failure ? [`${title}: ${compiled.message}\n`] : [];
    });
    if (found.length > 0) warnings.push({ fieldRef, warning: found.join("\n") });
  };
  for (const [index, { expression, messageExpression }] of (spec.validations ?? []).entries()) {
    check(`spec.validations[${index}].expression`, expression);
    check(`spec.validations[${index}].messageExpression`, messageExpression);
  }
  return warnings;
}

/** Returns the resources that the rules name explicitly. A wildcard group or version gives no type information. */
function kindsOf(registry: ResourceRegistry, { matchConstraints }: Policy["spec"]): Resource[] {
  const found: Resource[] = [];
  for (const { apiGroups = [], apiVersions = [], resources = [] } of matchConstraints?.resourceRules ?? []) {
    if ([...apiGroups, ...apiVersions].some((each) => each.includes("*"))) continue;
    const named = apiGroups
      .toSorted()
      .flatMap((group) =>
        apiVersions
          .toSorted()
          .flatMap((version) =>
            resources.toSorted().flatMap((plural) => registry.find(group, version, plural) ?? []),
          ),
      );
    found.push(...named.slice(0, maxKinds));
    if (named.length >= maxKinds) break;
  }
  return [...new Set(found)];
}

function formatGvk({ kind: { group, version, kind } }: Resource): string {
  return `${group}/${version}, Kind=${kind}`;
}

function environmentOf(
  resource: Resource,
  params: Resource | undefined,
  { variables = [] }: Policy["spec"],
): Environment {
  const object = typeOf(resource);
  const outer = {
    ...requestTypes,
    ...authorizerTypes,
    object,
    oldObject: object,
    params: params === undefined ? dynType : typeOf(params),
  };
  return environmentAt(storedExpressionsVersion, { ...outer, ...composedTypes(outer, variables).at(-1) });
}

function typeOf({ kind, schema }: Resource): Type {
  const rootSchema = schema ?? findSchema(kind.schemaName);
  return (
    (rootSchema && declaredType(inlineReferences(rootSchema, 0), true, kind.kind, dynType)?.type) ?? dynType
  );
}

/** Inlines schema references. A field without a single type becomes dynamically typed. */
function inlineReferences(schema: Schema, depth: number): Schema {
  const referenced = referencedName(schema);
  const resolved = referenced === undefined ? schema : findSchema(referenced);
  if (resolved === undefined || depth > maxDepth) return dynamicSchema;
  if (resolved["x-kubernetes-int-or-string"] === true) return dynamicSchema;
  if (resolved.type === "array")
    return resolved.items === undefined
      ? dynamicSchema
      : { type: "array", items: inlineReferences(resolved.items, depth + 1) };
  if (resolved.type !== "object") return resolved.type === undefined ? dynamicSchema : resolved;
  if (typeof resolved.additionalProperties === "object")
    return {
      type: "object",
      additionalProperties: inlineReferences(resolved.additionalProperties, depth + 1),
    };
  if (Object.keys(resolved.properties ?? {}).length === 0) return dynamicSchema;
  const properties = Object.entries(resolved.properties ?? {}).map(([key, each]): [string, Schema] => [
    key,
    inlineReferences(each, depth + 1),
  ]);
  return {
    type: "object",
    properties: Object.fromEntries(properties),
    "x-kubernetes-preserve-unknown-fields": resolved["x-kubernetes-preserve-unknown-fields"] === true,
  };
}
