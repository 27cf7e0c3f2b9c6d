/**
 * Checks the user's permissions, so that the page hides actions that would be forbidden. The server still authorizes
 * every request.
 */
import type { PolicyRule } from "#kube/kinds/types/rbac-v1.d.ts";
import { Store, useStore } from "../state.ts";
import { requestJson } from "./connection.ts";
import { onSessionEnd } from "./session.ts";

/**
 * Like `kubectl auth can-i`. `id` is a kind's id with an optional subresource, such as "deployments.apps/scale". The
 * namespace "" means all namespaces.
 */
export type CanI = (verb: string, id: string, namespace?: string, name?: string) => boolean;

interface ReviewStatus {
  allowed?: boolean;
  resourceRules?: PolicyRule[];
  incomplete?: boolean;
}

const cacheTtlMs = 60_000;
const retryMs = 3_000;
/** A SelfSubjectRulesReview requires a namespace. This one cannot exist, so only ClusterRoleBindings apply. */
const noNamespace = "-";
const reviews = new Map<string, { status: ReviewStatus | undefined; expiresMs: number }>();
const reviewsCompleted = new Store(0);

onSessionEnd(() => reviews.clear());

/** The returned function reports false until the review completes. The component then re-renders. */
export function useCanI(): CanI {
  useStore(reviewsCompleted);
  return canI;
}

/** Returns undefined until the review completes. */
export function canIIfKnown(verb: string, id: string, namespace = "", name = ""): boolean | undefined {
  const [, resource = "", group = "", subresource] = /^([^./]+)\.?([^/]*)(?:\/(.+))?$/.exec(id) ?? [];
  const rules = review("SelfSubjectRulesReview", { namespace: namespace || noNamespace });
  if (rules === undefined) return undefined;
  // A webhook authorizer is involved, and it cannot list its rules.
  if (rules.incomplete === true)
    return review("SelfSubjectAccessReview", {
      resourceAttributes: { verb, group, resource, subresource, namespace, name },
    })?.allowed;
  const resources =
    subresource === undefined ? [resource] : [`${resource}/${subresource}`, `*/${subresource}`];
  const has = (list: string[] = [], ...values: string[]) =>
    list.some((each) => each === "*" || values.includes(each));
  return (rules.resourceRules ?? []).some(
    (rule) =>
      has(rule.verbs, verb) &&
      has(rule.apiGroups, group) &&
      has(rule.resources, ...resources) &&
      (!rule.resourceNames?.length || rule.resourceNames.includes(name)),
  );
}

function canI(...args: Parameters<CanI>): boolean {
  return canIIfKnown(...args) === true;
}

function review(kind: string, spec: object): ReviewStatus | undefined {
  const key = JSON.stringify(spec);
  const cached = reviews.get(key) ?? { status: undefined, expiresMs: 0 };
  if (cached.expiresMs > performance.now()) return cached.status;
  cached.expiresMs = Infinity;
  reviews.set(key, cached);
  const apiVersion = "authorization.k8s.io/v1";
  requestJson<{ status: ReviewStatus }>(`apis/${apiVersion}/${kind.toLowerCase()}s`, {
    body: { apiVersion, kind, spec },
    isIdempotent: true,
  }).then(
    ({ status }) => {
      Object.assign(cached, { status, expiresMs: performance.now() + cacheTtlMs });
      reviewsCompleted.set(reviewsCompleted.value + 1);
    },
    () =>
      setTimeout(() => {
        cached.expiresMs = 0;
        reviewsCompleted.set(reviewsCompleted.value + 1);
      }, retryMs),
  );
  return cached.status;
}
