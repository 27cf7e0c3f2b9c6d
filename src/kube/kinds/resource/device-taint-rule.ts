/** Defines DeviceTaintRule (resource.k8s.io/v1), with which an administrator taints devices without their driver. */
import type { DeviceTaintRule, DeviceTaintRuleSpec } from "#kube/kinds/types/resource-v1.d.ts";
import { ageColumn, fieldOf, nameColumn, text } from "../columns.ts";
import { conditionErrors } from "../conditions.ts";
import { driverNameErrors } from "../core/volume-sources.ts";
import { type FieldError, tooMany } from "../field-error.ts";
import { defineKind } from "../kind.ts";
import { dnsLabelErrors } from "../names.ts";
import { statusSubresource, withStatus } from "../strategy.ts";
import { formatAge } from "../time.ts";
import { nameErrors, poolNameErrors } from "./device-fields.ts";
import { taintErrors } from "./device.ts";

const schemaName = "io.k8s.api.resource.v1.DeviceTaintRule";
const maxConditions = 8;
const strategy = withStatus<DeviceTaintRule>(schemaName);
const fieldOfTaint = (field: string) => fieldOf("resource.v1.DeviceTaint", field);

export const deviceTaintRule = defineKind<DeviceTaintRule>({
  group: "resource.k8s.io",
  version: "v1",
  kind: "DeviceTaintRule",
  plural: "devicetaintrules",
  namespaced: false,
  schemaName,
  unconditionalUpdate: false,
  metadataChecks: ["ValidateObjectMetaUpdate"],
  ...strategy,
  prepareCreate(rule, context) {
    rule.spec.taint.timeAdded ??= context.now;
    strategy.prepareCreate(rule, context);
  },
  prepareUpdate(rule, old, context) {
    const [taint, before] = [rule.spec.taint, old.spec.taint];
    // Tolerations count from this time, so a new effect restarts the clock unless the client sets another time.
    if (!taint.timeAdded || (taint.effect !== before.effect && taint.timeAdded === before.timeAdded))
      taint.timeAdded = context.now;
    strategy.prepareUpdate(rule, old, context);
  },
  validate: ({ spec }) => specErrors(spec),
  // A later release may have stored an effect that this one does not know.
  validateUpdate: ({ spec }, old) =>
    specErrors(spec).filter(
      ({ field }) => field !== "spec.taint.effect" || spec.taint.effect !== old.spec.taint.effect,
    ),
  subresources: {
    status: statusSubresource<DeviceTaintRule>({ keepMetadata: "written", validateUpdate: statusErrors }),
  },
  columns: [
    nameColumn,
    text("Key", fieldOfTaint("key"), ({ spec }) => spec.taint.key),
    text("Value", fieldOfTaint("value"), ({ spec }) => spec.taint.value ?? ""),
    text("Effect", fieldOfTaint("effect"), ({ spec }) => spec.taint.effect),
    text("TimeAdded", fieldOfTaint("timeAdded"), ({ spec: { taint } }, nowMs) =>
      taint.timeAdded ? formatAge(taint.timeAdded, nowMs) : "",
    ),
    ageColumn,
  ],
});

function specErrors({ deviceSelector = {}, taint }: DeviceTaintRuleSpec): FieldError[] {
  const { driver, pool, device } = deviceSelector;
  const path = "spec.deviceSelector";
  return [
    ...(driver === undefined ? [] : driverNameErrors(driver, `${path}.driver`)),
    ...(pool === undefined ? [] : poolNameErrors(pool, `${path}.pool`)),
    ...(device === undefined ? [] : nameErrors(dnsLabelErrors, device, `${path}.device`)),
    ...taintErrors(taint, "spec.taint"),
  ];
}

function statusErrors({ status }: DeviceTaintRule): FieldError[] {
  const conditions = status?.conditions ?? [];
  const path = "status.conditions";
  return [
    ...conditionErrors(conditions, path),
    ...(conditions.length > maxConditions ? [tooMany(path, conditions.length, maxConditions)] : []),
  ];
}
