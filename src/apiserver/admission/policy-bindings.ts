/**
 * Finds the admission policies, bindings and parameters that apply to a request. Shared by validating and mutating
 * policies (k8s.io/apiserver, admission/plugin/policy/generic).
 */
import type { LocalAuthorizer } from "#apiserver/auth/authorizer.ts";
import { fromJson } from "#kube/cel/json-values.ts";
import type { Variables } from "#kube/cel/language/steps.ts";
import type { PolicyBinding } from "#kube/kinds/admissionregistration/policy-binding.ts";
import type { Policy, PolicySpec } from "#kube/kinds/admissionregistration/policy-spec.ts";
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { describeKind } from "#kube/patch/apply/validate-typed.ts";
import type { Entry } from "#apiserver/registry/cache/entry.ts";
import type { ListedEntry } from "#apiserver/registry/cache/evictable-entry.ts";
import { objectKey } from "#apiserver/registry/registry.ts";
import type { Resource, ResourceRegistry, StoredResource } from "#apiserver/registry/registry.ts";
import type { MatchResources, ParamRef } from "#kube/kinds/types/admissionregistration-v1.d.ts";
import type { AdmissionRequest } from "./admission.ts";
import { namespaceName, requestContext } from "./expressions.ts";
import type { MatchedRequest } from "./expressions.ts";
import {
  equivalentsOf,
  isExemptFromPolicies,
  namespaceOf,
  ruleMatches,
  selectorsMatch,
} from "./request-match.ts";

/** One evaluation of a policy. */
export interface Invocation<P, B> {
  policy: P;
  binding: B;
  /** The request's resource, in the API version that the policy matched. */
  resource: Resource;
  params: KubeObject | undefined;
}

/** Describes why a policy failed for a request. `binding` is absent if the policy itself is misconfigured. */
export interface PolicyError {
  policy: Policy;
  binding?: PolicyBinding;
  message: string;
}

export const policyGroup = "admissionregistration.k8s.io";

export class BoundPolicies<P extends Policy, B extends PolicyBinding> {
  readonly #registry: ResourceRegistry;
  readonly #policies: string;
  readonly #bindings: string;

  constructor(registry: ResourceRegistry, policyType: "validating" | "mutating") {
    this.#registry = registry;
    this.#policies = `${policyType}admissionpolicies`;
    this.#bindings = `${policyType}admissionpolicybindings`;
  }

  /** A cheap first check, so that a server without bindings does no other policy work. */
  mayApply(request: AdmissionRequest): boolean {
    return (this.#stored(this.#bindings)?.cache.size ?? 0) > 0 && !isExemptFromPolicies(request);
  }

  /**
   * Returns invocations sorted by policy name, then binding name. Omits errors of policies with failurePolicy Ignore.
   */
  async find(request: AdmissionRequest): Promise<{ invocations: Invocation<P, B>[]; errors: PolicyError[] }> {
    const registry = this.#registry;
    const bindingsOf = Map.groupBy(this.#all<B>(this.#bindings), ({ spec }) => spec.policyName);
    const invocations: Invocation<P, B>[] = [];
    const errors: PolicyError[] = [];
    for (const policy of this.#all<P>(this.#policies)) {
      const { matchConstraints, paramKind } = policy.spec;
      const bindings = bindingsOf.get(policy.metadata.name);
      const resource = bindings && matchConstraints && matchedResource(registry, matchConstraints, request);
      if (bindings === undefined || resource === undefined) continue;
      const source = paramKind && resourceOfKind(registry, paramKind);
      if (paramKind !== undefined && source === undefined) {
        const cause = `failed to find resource referenced by paramKind: '${describeKind(paramKind)}'`;
        errors.push({ policy, message: `failed to configure policy: ${cause}` });
        continue;
      }
      for (const binding of bindings) {
        const { matchResources, paramRef } = binding.spec;
        if (matchResources && matchedResource(registry, matchResources, request) === undefined) continue;
        const found = source && paramRef ? await paramsOf(registry, source, paramRef, request) : [undefined];
        if (typeof found === "string")
          errors.push({ policy, binding, message: `failed to configure binding: ${found}` });
        else invocations.push(...found.map((params) => ({ policy, binding, resource, params })));
      }
    }
    return { invocations, errors: errors.filter(({ policy }) => !ignoresErrors(policy)) };
  }

  /** Builds the CEL variables for a policy's expressions, except `variables`. */
  contextOf(matched: MatchedRequest, params: KubeObject | undefined, authorizer: LocalAuthorizer): Variables {
    const { request } = matched;
    return {
      ...requestContext(matched, authorizer),
      namespaceObject: request.resource.namespaced ? fromJson(namespaceOf(this.#registry, request)) : null,
      params: fromJson(params),
    };
  }

  #stored(plural: string): StoredResource | undefined {
    return this.#registry.builtIn(policyGroup, plural).stored;
  }

  #all<T extends KubeObject>(plural: string): T[] {
    const entries = this.#stored(plural)?.cache.list("") ?? [];
    return entries.map((entry) => decoded.getOrInsertComputed(entry, () => entry.decode()) as T);
  }
}

/** Caches decoded policies and bindings, because they rarely change and every write needs them. */
const decoded = new WeakMap<Entry, KubeObject>();

export function ignoresErrors({ spec }: Policy): boolean {
  return spec.failurePolicy === "Ignore";
}

export function resourceOfKind(
  registry: ResourceRegistry,
  paramKind: PolicySpec["paramKind"],
): Resource | undefined {
  return [...registry.all()].find(
    ({ groupVersion, kind }) => groupVersion === paramKind?.apiVersion && kind.kind === paramKind.kind,
  );
}

/** Returns the resource in the matching API version, or undefined. An empty rule list matches every resource. */
function matchedResource(
  registry: ResourceRegistry,
  constraints: MatchResources,
  request: AdmissionRequest,
): Resource | undefined {
  const { matchPolicy } = constraints;
  const rules = constraints.resourceRules ?? [];
  const excludeRules = constraints.excludeResourceRules ?? [];
  const labels = () => namespaceOf(registry, request)?.metadata.labels;
  if (!selectorsMatch(constraints, request, labels)) return undefined;
  const candidates =
    matchPolicy === "Exact"
      ? [request.resource]
      : [request.resource, ...equivalentsOf(registry, request.resource)];
  if (candidates.some((each) => excludeRules.some((rule) => ruleMatches(rule, each, request))))
    return undefined;
  if (rules.length === 0) return request.resource;
  return candidates.find((each) => rules.some((rule) => ruleMatches(rule, each, request)));
}

/** Returns the parameter objects, or an error message if the reference cannot be resolved. */
async function paramsOf(
  { reader }: ResourceRegistry,
  { stored, namespaced, converted, conversion }: Resource,
  { name = "", namespace: refNamespace = "", selector = {}, parameterNotFoundAction }: ParamRef,
  request: AdmissionRequest,
): Promise<KubeObject[] | string> {
  if (!namespaced && refNamespace !== "")
    return "paramRef.namespace must not be provided for a cluster-scoped `paramKind`";
  const namespace = namespaced ? refNamespace || namespaceName(request) : "";
  if (namespaced && namespace === "")
    return "cannot use namespaced paramRef in policy binding that matches cluster-scoped resources";
  const entries =
    name === "" ? stored?.cache.scan(namespace) : [stored?.cache.find(objectKey(stored, namespace, name))];
  const matches = (entry: ListedEntry | undefined): entry is ListedEntry =>
    entry !== undefined && matchesLabelSelector(selector, entry.labels ?? {});
  const found: KubeObject[] = [];
  for (const listed of (entries ?? []).filter(matches)) {
    const entry = await reader.readLatest(stored!.cache, listed);
    if (matches(entry)) found.push(entry.decode());
  }
  if (found.length === 0 && parameterNotFoundAction === "Deny")
    return "no params found for policy binding with `Deny` parameterNotFoundAction";
  return Promise.all(
    found.map(async (each) => converted?.toServed(each) ?? conversion?.fromStorage(each) ?? each),
  );
}
