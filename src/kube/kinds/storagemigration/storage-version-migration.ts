/** Defines StorageVersionMigration (storagemigration.k8s.io/v1), a request to rewrite all objects of one resource. */
import type { StorageVersionMigration } from "#kube/kinds/types/storagemigration-v1.d.ts";
import { nameColumn, text } from "../columns.ts";
import { type Condition, conditionErrors } from "../conditions.ts";
import { deepEqual } from "../equality.ts";
import { type FieldError, invalid, required } from "../field-error.ts";
import { defineKind } from "../kind.ts";
import { dns1035LabelErrors, dnsSubdomainErrors } from "../names.ts";
import type { WithSpec } from "../object.ts";
import { statusSubresource, withStatus } from "../strategy.ts";

type Migration = WithSpec<StorageVersionMigration>;

const schemaName = "io.k8s.api.storagemigration.v1.StorageVersionMigration";
const phases = ["Running", "Succeeded", "Failed"];
const { format: _format, ...plainNameColumn } = nameColumn;

export const storageVersionMigration = defineKind<Migration>({
  group: "storagemigration.k8s.io",
  version: "v1",
  kind: "StorageVersionMigration",
  plural: "storageversionmigrations",
  namespaced: false,
  schemaName,
  unconditionalUpdate: false,
  ...withStatus<Migration>(schemaName, { generation: false }),
  validate: specErrors,
  validateUpdate: (object, old) => [
    ...specErrors(object),
    ...(deepEqual(object.spec, old.spec)
      ? []
      : [invalid("spec", { Resource: object.spec.resource }, "field is immutable")]),
  ],
  subresources: {
    status: statusSubresource<Migration>({ keepMetadata: "written", validateUpdate: statusErrors }),
  },
  columns: [
    plainNameColumn,
    text("Resource", "GroupResource to migrate", ({ spec: { resource } }) =>
      [resource.resource, resource.group].filter(Boolean).join("."),
    ),
    text(
      "Status",
      "Status of the migration",
      (object) => trueConditions(object).findLast((type) => phases.includes(type)) ?? "Unknown",
    ),
  ],
});

function specErrors({ spec }: Migration): FieldError[] {
  const { group, resource } = spec.resource;
  const joined = (field: string, value: string, problems: string[]): FieldError[] =>
    problems.length === 0 ? [] : [invalid(`spec.resource.${field}`, value, problems.join(","))];
  return [
    ...(resource === ""
      ? [required("spec.resource.resource", "resource is required to be set")]
      : joined("resource", resource, dns1035LabelErrors(resource))),
    ...(group === "" ? [] : joined("group", group, dnsSubdomainErrors(group))),
  ];
}

function statusErrors(object: Migration, old: Migration): FieldError[] {
  const { resourceVersion: checkpoint = "", conditions } = object.status ?? {};
  const errors: FieldError[] = [];
  if (!/^([1-9]\d*)?$/.test(checkpoint))
    errors.push(
      invalid("status.resourceVersion", checkpoint, `resource version is not well formed: ${checkpoint}`),
    );
  errors.push(...conditionErrors(conditions, "status.conditions"));
  if (old.status?.resourceVersion && old.status.resourceVersion !== checkpoint)
    errors.push(invalid("status.resourceVersion", checkpoint, "field is immutable"));
  const [before, after] = [trueConditions(old), trueConditions(object)];
  const refuse = (detail: string) =>
    errors.push(invalid("status.conditions", conditions?.map(inGoOrder) ?? null, detail));
  if (after.includes("Succeeded") && after.includes("Failed"))
    refuse("Both success and failed conditions cannot be true at the same time");
  if (before.includes("Succeeded") && !after.includes("Succeeded"))
    refuse("Success condition cannot be set to false once it is true");
  if (before.includes("Failed") && !after.includes("Failed"))
    refuse("Failed condition cannot be set to false once it is true");
  return errors;
}

function inGoOrder({
  type,
  status,
  observedGeneration,
  lastTransitionTime,
  reason,
  message,
}: Condition): Map<string, unknown> {
  const fields = { type, status, observedGeneration, lastTransitionTime, reason, message };
  return new Map(Object.entries(fields).filter(([, value]) => value !== undefined));
}

function trueConditions({ status }: Migration): string[] {
  return (status?.conditions ?? []).filter((each) => each.status === "True").map(({ type }) => type);
}
