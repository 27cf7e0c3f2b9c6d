/** Implements the `pods/resize` subresource (KEP-1287), which changes CPU and memory without changing the QoS class. */
import type { Container, PodSpec, ResourceRequirements } from "#kube/kinds/types/core-v1.d.ts";
import { copyOf, deepEqual } from "../equality.ts";
import { type FieldError, forbidden, invalid } from "../field-error.ts";
import type { Subresource } from "../kind.ts";
import { objectVerbs } from "../strategy.ts";
import { mirrorKey } from "./pod-annotation-keys.ts";
import type { PodObject } from "./pod-columns.ts";
import { newQosClass, qosClassOf } from "./pod-requests.ts";
import { defaultLimitedPodResources, defaultPodResources, keepOmittedResources } from "./pod-resources.ts";
import { changeSpecOnly } from "./pod-update.ts";
import { validatePod } from "./pod-validation.ts";

const lists = ["containers", "initContainers"] as const;

type Resources = ResourceRequirements | undefined;

export const resizeSubresource: Subresource<PodObject> = {
  verbs: objectVerbs,
  hasTable: false,
  prepareUpdate(object, old) {
    const submitted = object.spec;
    keepOmittedResources(submitted, old.spec);
    // Validation rejects a change in the number of containers.
    if (lists.some((list) => submitted[list]?.length !== old.spec[list]?.length)) return;
    changeSpecOnly(object, old, (spec) => {
      copyField(spec, submitted, "resources");
      for (const list of lists)
        for (const [index, container] of (spec[list] ?? []).entries())
          for (const field of ["name", "resources", "resizePolicy"] as const)
            copyField(container, submitted[list]![index]!, field);
      defaultResizedResources(spec, old.spec);
    });
  },
  validateUpdate: validateResize,
};

/** A pod from before Kubernetes 1.37 lacks the newer defaults. It does not get them if they would change its class. */
function defaultResizedResources(spec: PodSpec, old: PodSpec): void {
  const defaulted = copyOf(spec);
  defaultPodResources(defaulted);
  if (newQosClass(defaulted) === newQosClass(old)) copyField(spec, defaulted, "resources");
  else defaultLimitedPodResources(spec);
}

function copyField<T>(target: T, source: T, field: keyof T): void {
  if (source[field] === undefined) delete target[field];
  else target[field] = source[field];
}

function validateResize(object: PodObject, old: PodObject): FieldError[] {
  if (old.metadata.annotations?.[mirrorKey] !== undefined)
    return [forbidden("[]", "static pods cannot be resized")];
  if (old.spec.os?.name === "windows") return [forbidden("[]", "windows pods cannot be resized")];
  const errors = validatePod(object);
  if (qosClassOf(old) !== qosClassOf(object) || newQosClass(old.spec) !== newQosClass(object.spec))
    errors.push(
      invalid("spec", object.status?.qosClass ?? "", "Pod QOS Class may not change as a result of resizing"),
    );
  // A kubelet that supports resizing reports the resources of every running container.
  const running = old.status?.containerStatuses?.find(({ state }) => state?.running !== undefined);
  if (running !== undefined && running.resources === undefined)
    errors.push(forbidden("spec", "Pod running on node without support for resize"));
  errors.push(...podLevelErrors(object.spec.resources, old.spec.resources));
  const order = orderErrors(object.spec, old.spec);
  return [...errors, ...(order.length > 0 ? order : containerErrors(object.spec, old.spec))];
}

function podLevelErrors(resources: Resources, old: Resources): FieldError[] {
  const errors = removalErrors(resources, old, "spec.resources", "pod-level resource");
  if (!deepEqual(immutableResources(resources), immutableResources(old)))
    errors.push(forbidden("spec", "only cpu and memory resources are mutable at pod-level"));
  return errors;
}

function orderErrors(spec: PodSpec, old: PodSpec): FieldError[] {
  return lists.flatMap((list) => {
    const [after, before] = [spec[list] ?? [], old[list] ?? []];
    if (after.length !== before.length)
      return [forbidden(`spec.${list}`, `${list} may not be added or removed on resize`)];
    return after.flatMap(({ name }, index) =>
      name === before[index]?.name
        ? []
        : [forbidden(`spec.${list}[${index}].name`, `${list} may not be renamed or reordered on resize`)],
    );
  });
}

function containerErrors(spec: PodSpec, old: PodSpec): FieldError[] {
  const pairsOf = (list: (typeof lists)[number]) =>
    (spec[list] ?? []).map((current, index) => ({
      current,
      previous: old[list]![index]!,
      path: `spec.${list}[${index}]`,
    }));
  const [apps, inits] = [pairsOf("containers"), pairsOf("initContainers")];
  return [
    ...[...inits, ...apps].flatMap(({ current, previous, path }) =>
      removalErrors(current.resources, previous.resources, `${path}.resources`, "resource"),
    ),
    ...apps
      .filter(changesImmutableFields)
      .map(() => forbidden("spec", "only cpu and memory resources are mutable")),
    ...inits
      .filter(changesImmutableFields)
      .map(({ path }) =>
        forbidden(path, "only cpu and memory resources for init or sidecar containers are mutable"),
      ),
  ];
}

function changesImmutableFields({ current, previous }: { current: Container; previous: Container }): boolean {
  return !deepEqual(
    [immutableResources(current.resources), current.resizePolicy],
    [immutableResources(previous.resources), previous.resizePolicy],
  );
}

function removalErrors(resources: Resources, old: Resources, path: string, noun: string): FieldError[] {
  return (["requests", "limits"] as const)
    .filter((field) =>
      Object.keys(old?.[field] ?? {}).some((name) => resources?.[field]?.[name] === undefined),
    )
    .map((field) => forbidden(`${path}.${field}`, `${noun} ${field} cannot be removed`));
}

function immutableResources({ requests, limits, claims }: Resources = {}): unknown {
  const blank = { cpu: "", memory: "" };
  return [{ ...requests, ...blank }, { ...limits, ...blank }, claims];
}
