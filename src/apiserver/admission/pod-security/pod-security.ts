/**
 * PodSecurity: enforces the Pod Security Standards that a namespace's labels select. A violating pod is rejected or
 * gets a warning. A workload (Deployment, Job, …) only gets a warning, because its pods are checked when they are
 * created. Violations of the audit level are added to the request's audit event.
 *
 * The plugin also validates a namespace's labels, and lists the existing pods that violate a new, stricter level.
 */
import type { PodSpec } from "#kube/kinds/types/core-v1.d.ts";
import { deepEqual } from "#kube/kinds/equality.ts";
import { invalidError } from "#kube/kinds/field-error.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { objectKey } from "#apiserver/registry/registry.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { kubernetesMinorVersion } from "#lib/base/version.ts";
import type { AdmissionPlugin, AdmissionRequest } from "../admission.ts";
import { findPodTemplate } from "../pod-template.ts";
import { baselineChecks } from "./baseline.ts";
import type { Check } from "./baseline.ts";
import { podViewOf } from "./pod-view.ts";
import type { PodView, Violation } from "./pod-view.ts";
import { formatLevel, isStricter, parseNamespacePolicy, podSecurityPrefix } from "./policy.ts";
import type { LevelVersion, NamespacePolicy } from "./policy.ts";
import { restrictedChecks } from "./restricted.ts";
import { rejection } from "../rejection.ts";

const latestMinor = Number(kubernetesMinorVersion.split(".")[1]);
/** Bounds the time that a namespace update spends checking existing pods. */
const maxCheckedPods = 3_000;

export function podSecurity(registry: ResourceRegistry): AdmissionPlugin {
  return {
    name: "PodSecurity",
    validate(request) {
      const { kind } = request.resource;
      if (request.object === undefined) return;
      if (request.operation !== "CREATE" && request.operation !== "UPDATE") return;
      const resource = kind.group === "" ? kind.plural : "";
      if (resource === "namespaces") checkNamespace(registry, request, request.object);
      else if (resource === "pods") checkPod(registry, request, request.object);
      else checkTemplate(registry, request);
    },
  };
}

export function violatesBaseline(pod: KubeObject): boolean {
  const { enforce } = parseNamespacePolicy({ [`${podSecurityPrefix}enforce`]: "baseline" });
  return violationsOf(podViewOf(pod.metadata, pod["spec"] as PodSpec), enforce).length > 0;
}

function namespacePolicy(registry: ResourceRegistry, namespace: string): NamespacePolicy {
  const stored = registry.builtIn("", "namespaces").stored;
  return parseNamespacePolicy(stored?.cache.get(objectKey(stored, "", namespace))?.labels);
}

function checkPod(registry: ResourceRegistry, request: AdmissionRequest, pod: KubeObject): void {
  if (request.subresource !== "" && request.subresource !== "ephemeralcontainers") return;
  const policy = namespacePolicy(registry, request.namespace);
  const { enforce } = policy;
  const isPrivileged = [enforce, policy.warn, policy.audit].every(({ level }) => level === "privileged");
  if (!isPrivileged && request.old !== undefined && !isSignificantUpdate(pod, request.old)) return;
  request.audit?.annotate(
    `${podSecurityPrefix}enforce-policy`,
    isPrivileged ? "privileged:latest" : formatLevel(enforce),
  );
  if (isPrivileged) return;
  const view = podViewOf(pod.metadata, pod["spec"] as PodSpec);
  const violations = violationsOf(view, enforce);
  if (violations.length > 0) {
    audit(view, policy.audit, request);
    const message = `violates PodSecurity "${formatLevel(enforce)}": ${formatViolations(violations)}`;
    throw rejection(request, message);
  }
  warnAndAudit(view, policy, request);
}

function checkTemplate(registry: ResourceRegistry, request: AdmissionRequest): void {
  const template = findPodTemplate(request);
  if (template === undefined) return;
  warnAndAudit(
    podViewOf(template.metadata, template.spec),
    namespacePolicy(registry, request.namespace),
    request,
  );
}

/** Reports violations of the warn and audit levels for an admitted object. */
function warnAndAudit(view: PodView, policy: NamespacePolicy, request: AdmissionRequest): void {
  audit(view, policy.audit, request);
  const warning = wouldViolate(view, policy.warn);
  if (warning !== undefined) request.warnings.push(warning);
}

function audit(view: PodView, level: LevelVersion, { audit: trail }: AdmissionRequest): void {
  const text = trail && wouldViolate(view, level);
  if (text !== undefined) trail?.annotate(`${podSecurityPrefix}audit-violations`, text);
}

function wouldViolate(view: PodView, level: LevelVersion): string | undefined {
  const violations = violationsOf(view, level);
  if (violations.length === 0) return undefined;
  return `would violate PodSecurity "${formatLevel(level)}": ${formatViolations(violations)}`;
}

/** Returns true if an update changes containers, images or AppArmor annotations. Other updates are not checked. */
function isSignificantUpdate(pod: KubeObject, old: KubeObject): boolean {
  const significantFields = (object: KubeObject): unknown => {
    const spec = object["spec"] as PodSpec;
    const images = (list: readonly { name: string; image?: string }[] | undefined): unknown =>
      (list ?? []).map(({ name, image }) => [name, image]);
    const annotations = Object.entries(object.metadata.annotations ?? {}).filter(([name]) =>
      name.includes("apparmor.security.beta.kubernetes.io/"),
    );
    return [
      images(spec.containers),
      images(spec.initContainers),
      images(spec.ephemeralContainers),
      Object.fromEntries(annotations),
    ];
  };
  return !deepEqual(significantFields(pod), significantFields(old));
}

function checkNamespace(registry: ResourceRegistry, request: AdmissionRequest, namespace: KubeObject): void {
  if (request.subresource !== "") return;
  const name = namespace.metadata.name ?? "";
  const policy = parseNamespacePolicy(namespace.metadata.labels);
  const before = request.old === undefined ? undefined : parseNamespacePolicy(request.old.metadata.labels);
  if (policy.errors.length > 0 && !deepEqual(policy.errors, before?.errors)) {
    throw invalidError({ group: "", kind: "Namespace", name }, policy.errors);
  }
  if (before === undefined || policy.enforce.level === "privileged") return;
  const isSame = policy.enforce.version === before.enforce.version;
  if (isSame && !isStricter(policy.enforce, before.enforce)) return;
  request.warnings.push(...existingViolations(registry, name, policy.enforce));
}

function existingViolations(registry: ResourceRegistry, namespace: string, level: LevelVersion): string[] {
  const pods = registry.builtIn("", "pods").stored?.cache.list(namespace) ?? [];
  const byReasons = new Map<string, string[]>();
  for (const entry of pods.slice(0, maxCheckedPods)) {
    const pod = entry.decode();
    const violations = violationsOf(podViewOf(pod.metadata, pod["spec"] as PodSpec), level);
    if (violations.length === 0) continue;
    const reasons = violations.map((each) => each.reason).join(", ");
    byReasons.set(reasons, [...(byReasons.get(reasons) ?? []), entry.name]);
  }
  if (byReasons.size === 0) return [];
  const lines = [...byReasons].map(([reasons, [first = "", ...others]]) => {
    if (others.length === 0) return `${first}: ${reasons}`;
    return `${first} (and ${others.length} other ${others.length === 1 ? "pod" : "pods"}): ${reasons}`;
  });
  const head = `existing pods in namespace "${namespace}" violate the new PodSecurity enforce level "${formatLevel(level)}"`;
  const truncationWarning =
    pods.length > maxCheckedPods
      ? [
          `new PodSecurity enforce level only checked against the first ${maxCheckedPods} of ${pods.length} existing pods`,
        ]
      : [];
  return [...truncationWarning, head, ...lines.sort()];
}

function violationsOf(view: PodView, { level, version }: LevelVersion): Violation[] {
  if (level === "privileged") return [];
  const minor = version === "latest" ? latestMinor : Math.min(version, latestMinor);
  return checksOf(level, minor).flatMap((check) => check.find(view, minor) ?? []);
}

function checksOf(level: "baseline" | "restricted", minor: number): Check[] {
  const applies = (check: Check): boolean => check.sinceMinor <= minor;
  if (level === "baseline") return baselineChecks.filter(applies);
  const stricter = restrictedChecks.filter(applies);
  const replaced = new Set(stricter.map((each) => each.id));
  return [...baselineChecks.filter((each) => applies(each) && !replaced.has(each.id)), ...stricter];
}

function formatViolations(violations: readonly Violation[]): string {
  return violations.map((each) => `${each.reason} (${each.detail})`).join(", ");
}
