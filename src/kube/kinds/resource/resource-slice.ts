/** Defines ResourceSlice (resource.k8s.io/v1), in which a DRA driver publishes its devices. */
import type { ResourceSlice, ResourceSliceSpec } from "#kube/kinds/types/resource-v1.d.ts";
import { ageColumn, fieldOf, nameColumn, text } from "../columns.ts";
import { driverNameErrors } from "../core/volume-sources.ts";
import { dropGated } from "../feature-gates.ts";
import { type FieldError, invalid, required } from "../field-error.ts";
import { goPrintedList } from "../go/go-print.ts";
import { defineKind } from "../kind.ts";
import { bumpGenerationIfChanged, initGeneration } from "../strategy.ts";
import { listErrors, poolNameErrors } from "./device-fields.ts";
import { counterSetErrors, deviceErrors, nodeSelectionOf } from "./device.ts";

export const resourceSlice = defineKind<ResourceSlice>({
  group: "resource.k8s.io",
  version: "v1",
  kind: "ResourceSlice",
  plural: "resourceslices",
  namespaced: false,
  schemaName: "io.k8s.api.resource.v1.ResourceSlice",
  metadataChecks: ["ValidateObjectMetaUpdate"],
  dropDisabledFields({ spec }) {
    dropGated("DRAOptionalNodeOperations", spec);
    dropGated("DRAPartitionableDevicesType", spec);
    for (const device of spec.devices ?? []) {
      dropGated("DRANodeAllocatableResources", device);
      for (const consumption of device.consumesCounters ?? [])
        dropGated("DRADeviceCompatibilityGroups", consumption);
      for (const attribute of Object.values(device.attributes ?? {}))
        dropGated("DRAListTypeAttributes", attribute);
    }
  },
  prepareCreate(slice, { now }) {
    defaultTaintTimes(slice.spec, now);
    initGeneration(slice);
  },
  prepareUpdate(slice, old, { now }) {
    defaultTaintTimes(slice.spec, now);
    bumpGenerationIfChanged(slice, old);
  },
  validate: ({ spec }) => specErrors(spec, spec),
  validateUpdate: ({ spec }, old) => specErrors(spec, old.spec),
  warnings: ({ spec: { driver } }) =>
    driver === driver.toLowerCase()
      ? []
      : [`spec.driver: driver names should be lowercase; "${driver}" contains uppercase characters`],
  fieldSelectors: {
    "spec.nodeName": ({ spec }) => spec.nodeName ?? "",
    "spec.driver": ({ spec }) => spec.driver,
    "spec.pool.name": ({ spec }) => spec.pool.name,
  },
  columns: [
    nameColumn,
    text("Node", fieldOf("resource.v1.ResourceSliceSpec", "nodeName"), ({ spec }) => spec.nodeName ?? ""),
    text("Driver", fieldOf("resource.v1.ResourceSliceSpec", "driver"), ({ spec }) => spec.driver),
    text("Pool", fieldOf("resource.v1.ResourcePool", "name"), ({ spec }) => spec.pool.name),
    ageColumn,
  ],
});

function defaultTaintTimes({ devices = [] }: ResourceSliceSpec, now: string): void {
  for (const taint of devices.flatMap((device) => device.taints ?? [])) taint.timeAdded ??= now;
}

/** On creation, `old` is `spec` itself, so that the immutability checks pass. */
function specErrors(spec: ResourceSliceSpec, old: ResourceSliceSpec): FieldError[] {
  const { driver, pool, nodeName, devices, sharedCounters, perDeviceNodeSelection } = spec;
  const immutable = (path: string, value: unknown, before: unknown) =>
    value === before ? [] : [invalid(path, value, "field is immutable")];
  const usesTaintsOrCounters = devices?.some((each) => each.taints?.length || each.consumesCounters?.length);
  return [
    ...driverNameErrors(driver, "spec.driver"),
    ...poolErrors(pool),
    ...immutable("spec.pool.name", pool.name, old.pool.name),
    ...immutable("spec.driver", driver, old.driver),
    ...immutable("spec.nodeName", nodeName, old.nodeName),
    ...nodesErrors(spec),
    ...(devices && sharedCounters
      ? [invalid("spec", "", "only one of `sharedCounters` or `devices` is allowed")]
      : []),
    ...listErrors(
      devices,
      "spec.devices",
      usesTaintsOrCounters ? 64 : 128,
      (device, itemPath) => deviceErrors(device, itemPath, perDeviceNodeSelection === true),
      ({ name }) => name,
    ),
    ...listErrors(
      sharedCounters,
      "spec.sharedCounters",
      8,
      ({ name, counters }, itemPath) =>
        counterSetErrors(name, `${itemPath}.name`, counters, `${itemPath}.counters`),
      ({ name }) => name,
    ),
  ];
}

function poolErrors({
  name,
  generation,
  resourceSliceCount: count,
}: ResourceSliceSpec["pool"]): FieldError[] {
  return [
    ...poolNameErrors(name, "spec.pool.name"),
    ...(count > 0 ? [] : [invalid("spec.pool.resourceSliceCount", count, "must be greater than zero")]),
    ...(generation < 0
      ? [invalid("spec.pool.generation", generation, "must be greater than or equal to zero")]
      : []),
  ];
}

function nodesErrors(spec: ResourceSliceSpec): FieldError[] {
  const { setFields, errors } = nodeSelectionOf(
    spec,
    "spec",
    "must be either unset or set to a non-empty string",
  );
  const terms = spec.nodeSelector?.nodeSelectorTerms;
  if (spec.nodeSelector !== undefined && terms?.length !== 1) {
    const printed = goPrintedList("NodeSelectorTerm", terms);
    errors.push(
      invalid("spec.nodeSelector.nodeSelectorTerms", printed, "must have exactly one node selector term"),
    );
  }
  if (spec.perDeviceNodeSelection === true) setFields.push("`perDeviceNodeSelection`");
  if (spec.perDeviceNodeSelection === false)
    errors.push(invalid("spec.perDeviceNodeSelection", false, "must be either unset or set to true"));
  const oneOf = "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required";
  if (setFields.length === 0) errors.push(required("spec", oneOf));
  if (setFields.length > 1)
    errors.push(invalid("spec", `{${setFields.join(", ")}}`, `${oneOf}, but multiple fields are set`));
  return errors;
}
