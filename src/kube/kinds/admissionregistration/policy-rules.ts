/**
 * Defaults and validates the request matching rules that admission policies, policy bindings and webhooks share
 * (k8s.io/kubernetes, apis/admissionregistration/validation).
 */
import type {
  MatchResources,
  NamedRuleWithOperations,
} from "#kube/kinds/types/admissionregistration-v1.d.ts";
import { type FieldError, duplicate, invalid, notSupported, required } from "../field-error.ts";
import type { KindDefinition } from "../kind.ts";
import { validateLabelSelector } from "../label-selector.ts";
import { pathSegmentErrors } from "../names.ts";
import type { KubeObject } from "../object.ts";

const operations = ["*", "CONNECT", "CREATE", "DELETE", "UPDATE"];
const scopes = ["*", "Cluster", "Namespaced"];

export function defaultMatchResources(match: MatchResources | undefined): void {
  if (match === undefined) return;
  match.matchPolicy ??= "Equivalent";
  match.namespaceSelector ??= {};
  match.objectSelector ??= {};
  for (const rule of [...(match.resourceRules ?? []), ...(match.excludeResourceRules ?? [])])
    rule.scope ??= "*";
}

export function validateMatchResources(match: MatchResources, path: string): FieldError[] {
  const { matchPolicy = "" } = match;
  const errors: FieldError[] = [];
  if (!["Equivalent", "Exact"].includes(matchPolicy))
    errors.push(notSupported(`${path}.matchPolicy`, matchPolicy, ["Equivalent", "Exact"]));
  errors.push(
    ...validateLabelSelector(match.namespaceSelector, `${path}.namespaceSelector`),
    ...validateLabelSelector(match.objectSelector, `${path}.objectSelector`),
  );
  for (const field of ["resourceRules", "excludeResourceRules"] as const)
    for (const [index, rule] of (match[field] ?? []).entries())
      errors.push(...validateOperationRule(rule, `${path}.${field}[${index}]`));
  return errors;
}

/** Rejects DELETE in the rules of a mutating policy, because a delete request has no object to mutate. */
export function mutatingOperationErrors(match: MatchResources | undefined, path: string): FieldError[] {
  const supported = operations.filter((each) => each !== "DELETE");
  return (match?.resourceRules ?? [])
    .flatMap((rule) => rule.operations ?? [])
    .filter((each) => !supported.includes(each))
    .map((each) => notSupported(`${path}.resourceRules.operations`, each, supported));
}

export function validateOperationRule(rule: NamedRuleWithOperations, path: string): FieldError[] {
  const errors: FieldError[] = [];
  const names = rule.resourceNames ?? [];
  for (const [index, name] of names.entries()) {
    const itemPath = `${path}.resourceNames[${index}]`;
    errors.push(...pathSegmentErrors(name).map((each) => invalid(itemPath, name, each)));
    if (names.indexOf(name) < index) errors.push(duplicate(itemPath, name));
  }
  errors.push(...wildcardErrors(rule.operations, `${path}.operations`, "operations"));
  for (const [index, each] of (rule.operations ?? []).entries())
    if (!operations.includes(each))
      errors.push(notSupported(`${path}.operations[${index}]`, each, operations));
  errors.push(
    ...wildcardErrors(rule.apiGroups, `${path}.apiGroups`, "API groups"),
    ...wildcardErrors(rule.apiVersions, `${path}.apiVersions`, "API versions"),
  );
  for (const [index, each] of (rule.apiVersions ?? []).entries())
    if (each === "") errors.push(required(`${path}.apiVersions[${index}]`));
  errors.push(...resourceErrors(rule.resources ?? [], `${path}.resources`));
  if (rule.scope !== undefined && !scopes.includes(rule.scope))
    errors.push(notSupported(`${path}.scope`, rule.scope, scopes));
  return errors;
}

/** Validates "resource/subresource" entries. An entry must not overlap with a wildcard. */
function resourceErrors(resources: readonly string[], path: string): FieldError[] {
  if (resources.length === 0) return [required(path)];
  const errors: FieldError[] = [];
  const anySubresource = new Set<string>();
  const anyResource = new Set<string>();
  let hasPlain = false;
  for (const [index, each] of resources.entries()) {
    const itemPath = `${path}[${index}]`;
    if (each === "") {
      errors.push(required(itemPath));
      continue;
    }
    const slash = each.indexOf("/");
    if (slash < 0) {
      hasPlain = each !== "*";
      continue;
    }
    const [resource, subresource] = [each.slice(0, slash), each.slice(slash + 1)];
    if (anySubresource.has(resource))
      errors.push(invalid(itemPath, each, `if '${resource}/*' is present, must not specify ${each}`));
    if (anyResource.has(subresource))
      errors.push(invalid(itemPath, each, `if '*/${subresource}' is present, must not specify ${each}`));
    if (subresource === "*") anySubresource.add(resource);
    if (resource === "*") anyResource.add(subresource);
  }
  if (resources.length > 1 && resources.includes("*/*"))
    errors.push(invalid(path, resources, "if '*/*' is present, must not specify other resources"));
  if (resources.includes("*") && hasPlain)
    errors.push(
      invalid(path, resources, "if '*' is present, must not specify other resources without subresources"),
    );
  return errors;
}

function wildcardErrors(
  list: readonly string[] | null | undefined,
  path: string,
  noun: string,
): FieldError[] {
  const values = list ?? [];
  if (values.length === 0) return [required(path)];
  if (values.length === 1 || !values.includes("*")) return [];
  return [invalid(path, values, `if '*' is present, must not specify other ${noun}`)];
}

const reservedSuffix = ".static.k8s.io";
const reservedText = `names ending with "${reservedSuffix}" are reserved for static manifest-based configurations and cannot be managed via the API`;

/** Adds the rule about reserved names. A stored object may predate it, so an update only causes a warning. */
export function withReservedNames<T extends KubeObject>(
  validate: (object: T) => FieldError[],
  warnings: (object: T) => string[] = () => [],
): Pick<KindDefinition<T>, "validate" | "validateUpdate" | "warnings"> {
  const isReserved = ({ metadata }: T): boolean => metadata.name?.endsWith(reservedSuffix) === true;
  return {
    validate: (object) => [
      ...validate(object),
      ...(isReserved(object) ? [invalid("metadata.name", object.metadata.name, reservedText)] : []),
    ],
    validateUpdate: validate,
    warnings: (object) => [
      ...(isReserved(object) ? [`metadata.name: ${reservedText}`] : []),
      ...warnings(object),
    ],
  };
}
