/**
 * ValidatingAdmissionPolicy: policies in CEL that refuse or warn of requests, put into force by bindings
 * (k8s.io/apiserver, admission/plugin/policy/validating). Audit annotations have no log to go to.
 */
import { StatusError, statusReasons } from "#base/errors.ts";
import type { StatusReason } from "#base/errors.ts";
import { matchesLabelSelector } from "#kinds/label-selector.ts";
import type { LabelSelector } from "#kinds/label-selector.ts";
import type { KubeObject } from "#kinds/object.ts";
import type { MatchResources } from "#kinds/admissionregistration/policy-rules.ts";
import { withDecisions } from "#auth/authorizer.ts";
import type { Authorizer } from "#auth/authorizer.ts";
import { fromJson } from "#cel/json-values.ts";
import type { Entry } from "#resources/cache/entry.ts";
import { objectKey } from "#resources/registry.ts";
import type { Resource, ResourceRegistry } from "#resources/registry.ts";
import { objectAs } from "#resources/versions.ts";
import { qualified } from "#base/status.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { requestContext } from "./expressions.ts";
import { verdictsOf } from "./policy-evaluation.ts";
import type { PolicyExpressions, Verdict } from "./policy-evaluation.ts";
import { equivalentsOf, isExempt, namespaceOf, ruleMatches, selectorsMatch } from "./request-match.ts";

interface Policy extends KubeObject {
  spec: PolicyExpressions & {
    paramKind?: { apiVersion?: string; kind?: string };
    matchConstraints?: MatchResources;
    failurePolicy?: "Fail" | "Ignore";
  };
}

interface Binding extends KubeObject {
  spec: {
    policyName?: string;
    paramRef?: {
      name?: string;
      namespace?: string;
      selector?: LabelSelector;
      parameterNotFoundAction?: "Allow" | "Deny";
    };
    matchResources?: MatchResources;
    validationActions?: ("Deny" | "Warn" | "Audit")[];
  };
}

interface Access {
  registry: ResourceRegistry;
  authorizer: Authorizer;
}

const group = "admissionregistration.k8s.io";

export function validatingAdmissionPolicy(
  registry: ResourceRegistry,
  authorizer: Authorizer,
): AdmissionPlugin {
  return {
    name: "ValidatingAdmissionPolicy",
    validate(request) {
      const bindings = objects<Binding>(registry, "validatingadmissionpolicybindings");
      if (bindings.length === 0 || isExempt(request)) return;
      return judgeAll({ registry, authorizer }, bindings, request);
    },
  };
}

async function judgeAll(
  access: Access,
  bindings: readonly Binding[],
  request: AdmissionRequest,
): Promise<void> {
  const policies = new Map(
    objects<Policy>(access.registry, "validatingadmissionpolicies").map((each) => [each.metadata.name, each]),
  );
  const denials: { verdict: Verdict; text: string }[] = [];
  for (const binding of bindings) {
    const policy = policies.get(binding.spec.policyName ?? "");
    if (policy === undefined) continue;
    const names = `ValidatingAdmissionPolicy '${policy.metadata.name ?? ""}' with binding '${binding.metadata.name ?? ""}'`;
    for (const verdict of await judge(access, policy, binding, request)) {
      const actions = binding.spec.validationActions ?? [];
      if (actions.includes("Deny"))
        denials.push({ verdict, text: `${names} denied request: ${verdict.message}` });
      if (actions.includes("Warn"))
        request.warnings.push(`Validation failed for ${names}: ${verdict.message}`);
    }
  }
  const [first] = denials;
  if (first === undefined) return;
  throw refusal(
    request,
    first.verdict.reason,
    denials.map((each) => each.text),
  );
}

/** Decoded policies and bindings, by their cache entries: they change rarely and are needed at each write. */
const decoded = new WeakMap<Entry, KubeObject>();

function objects<T extends KubeObject>(registry: ResourceRegistry, plural: string): T[] {
  const entries = registry.builtIn(group, plural).stored?.cache.list("") ?? [];
  return entries.map((entry) => {
    let object = decoded.get(entry);
    if (object === undefined) decoded.set(entry, (object = entry.decode()));
    return object as T;
  });
}

function refusal(request: AdmissionRequest, reason: string, texts: readonly string[]): StatusError {
  const { groupResource } = request.resource;
  const known = reason in statusReasons ? (reason as StatusReason) : "Invalid";
  return new StatusError(
    known,
    `${qualified(groupResource)} ${JSON.stringify(request.name)} is forbidden: ${texts[0] ?? ""}`,
    {
      details: {
        name: request.name,
        ...(groupResource.group === "" ? {} : { group: groupResource.group }),
        kind: groupResource.resource,
        causes: texts.map((message) => ({ message })),
      },
    },
  );
}

/** The validations of one policy, under one binding, that this request fails. */
async function judge(
  { registry, authorizer }: Access,
  policy: Policy,
  binding: Binding,
  request: AdmissionRequest,
): Promise<Verdict[]> {
  const { spec } = policy;
  const resource =
    spec.matchConstraints === undefined
      ? undefined
      : matchedResource(registry, spec.matchConstraints, request);
  if (resource === undefined) return [];
  const { matchResources } = binding.spec;
  if (matchResources !== undefined && matchedResource(registry, matchResources, request) === undefined)
    return [];
  const fails = (spec.failurePolicy ?? "Fail") === "Fail";
  const inVersion = async (object: KubeObject | undefined): Promise<KubeObject | undefined> =>
    object === undefined || request.speaks !== undefined
      ? object
      : objectAs(request.resource, resource, object);
  const [object, old] = [await inVersion(request.object), await inVersion(request.old)];
  const params = paramsOf(registry, policy, binding, request);
  if (params === "missing") {
    const denies = binding.spec.paramRef?.parameterNotFoundAction === "Deny" && fails;
    return denies
      ? [
          {
            message:
              "failed to configure binding: no params found for policy binding with `Deny` parameterNotFoundAction",
            reason: "Invalid",
          },
        ]
      : [];
  }
  return withDecisions(authorizer, (decided) => {
    const context = {
      ...requestContext({ request, resource, object, old }, decided),
      namespaceObject: fromJson(namespaceOf(registry, request)),
    };
    return params
      .flatMap((each) => verdictsOf(spec, { ...context, params: fromJson(each) }))
      .filter(({ isError }) => fails || isError !== true);
  });
}

/** In which version the request is meant; undefined where it is not. Without rules every resource is. */
function matchedResource(
  registry: ResourceRegistry,
  constraints: MatchResources,
  request: AdmissionRequest,
): Resource | undefined {
  const { matchPolicy } = constraints;
  const rules = constraints.resourceRules ?? [];
  const excluding = constraints.excludeResourceRules ?? [];
  const labels = () => namespaceOf(registry, request)?.metadata.labels;
  if (!selectorsMatch(constraints, request, labels)) return undefined;
  const candidates =
    matchPolicy === "Exact"
      ? [request.resource]
      : [request.resource, ...equivalentsOf(registry, request.resource)];
  if (candidates.some((each) => excluding.some((rule) => ruleMatches(rule, each, request)))) return undefined;
  if (rules.length === 0) return request.resource;
  return candidates.find((each) => rules.some((rule) => ruleMatches(rule, each, request)));
}

/** The parameter objects: one evaluation for each. `[undefined]`: the policy takes none. */
function paramsOf(
  registry: ResourceRegistry,
  policy: Policy,
  binding: Binding,
  request: AdmissionRequest,
): (KubeObject | undefined)[] | "missing" {
  const { paramKind } = policy.spec;
  const { paramRef } = binding.spec;
  if (paramKind === undefined || paramRef === undefined) return [undefined];
  const resource = [...registry.all()].find(
    (each) => each.groupVersion === paramKind.apiVersion && each.kind.kind === paramKind.kind,
  );
  const stored = resource?.stored;
  if (resource === undefined || stored === undefined) return "missing";
  const namespace = resource.namespaced ? (paramRef.namespace ?? request.namespace) : "";
  const found =
    paramRef.name !== undefined && paramRef.name !== ""
      ? [stored.cache.get(objectKey(stored, namespace, paramRef.name))?.decode()].filter(
          (each) => each !== undefined,
        )
      : stored.cache
          .list(namespace)
          .map((entry) => entry.decode())
          .filter((each) => matchesLabelSelector(paramRef.selector ?? {}, each.metadata.labels ?? {}));
  return found.length === 0 ? "missing" : found;
}
