/** Validates one device of a ResourceSlice. */
import type { Device, DeviceAttribute, DeviceTaint } from "#kube/kinds/types/resource-v1.d.ts";
import { validateNodeSelector } from "../core/scheduling.ts";
import { type FieldError, forbidden, invalid, notSupported, required, tooMany } from "../field-error.ts";
import { goPrinted } from "../go/go-print.ts";
import { dnsLabelErrors, dnsSubdomainErrors, labelValueErrors } from "../names.ts";
import { requestPolicyErrors } from "./capacity-policy.ts";
import {
  attributeNameErrors,
  bindingConditionErrors,
  labelKeyErrors,
  lengthErrors,
  listErrors,
  nameErrors,
  taintEffects,
} from "./device-fields.ts";
import type { Counters, NodeSelection } from "./types.ts";

export function deviceErrors(device: Device, path: string, perDeviceNodeSelection: boolean): FieldError[] {
  const { name, attributes = {}, capacity = {}, taints, consumesCounters } = device;
  const count = Object.keys(attributes).length + Object.keys(capacity).length;
  return [
    ...nameErrors(dnsLabelErrors, name, `${path}.name`),
    ...(count > 32
      ? [invalid(path, count, "the total number of attributes and capacities must not exceed 32")]
      : []),
    ...entriesErrors(attributes, `${path}.attributes`, attributeErrors),
    ...entriesErrors(capacity, `${path}.capacity`, (each, itemPath) => {
      if (each.requestPolicy === undefined) return [];
      return device.allowMultipleAllocations === true
        ? requestPolicyErrors(each.requestPolicy, each.value, `${itemPath}.requestPolicy`)
        : [forbidden(`${itemPath}.requestPolicy`, "allowMultipleAllocations must be true")];
    }),
    ...listErrors(taints, `${path}.taints`, 16, taintErrors),
    ...listErrors(
      consumesCounters,
      `${path}.consumesCounters`,
      2,
      ({ counterSet, counters }, itemPath) =>
        counterSetErrors(counterSet, `${itemPath}.counterSet`, counters, `${itemPath}.counters`),
      ({ counterSet }) => counterSet,
    ),
    ...nodesErrors(device, path, perDeviceNodeSelection),
    ...bindingConditionErrors(device, path),
  ];
}

/** Validates a shared counter set, or a device's consumption of one. */
export function counterSetErrors(
  name: string,
  namePath: string,
  counters: Counters | undefined,
  countersPath: string,
): FieldError[] {
  const errors = name === "" ? [required(namePath)] : nameErrors(dnsLabelErrors, name, namePath);
  const names = Object.keys(counters ?? {});
  if (names.length === 0) return [...errors, required(countersPath)];
  if (names.length > 32) return [...errors, tooMany(countersPath, names.length, 32)];
  return [...errors, ...names.flatMap((each) => nameErrors(dnsLabelErrors, each, countersPath))];
}

/** Validates the node selection fields. `setFields` has the names of those that are set, in backticks. */
export function nodeSelectionOf(
  { nodeName, nodeSelector, allNodes }: NodeSelection,
  path: string,
  emptyNameDetail: string,
): { setFields: string[]; errors: FieldError[] } {
  const errors: FieldError[] = [];
  if (nodeName === "") errors.push(invalid(`${path}.nodeName`, "", emptyNameDetail));
  if (nodeName) errors.push(...nameErrors(dnsSubdomainErrors, nodeName, `${path}.nodeName`));
  if (nodeSelector) errors.push(...validateNodeSelector(nodeSelector, `${path}.nodeSelector`));
  if (allNodes === false)
    errors.push(invalid(`${path}.allNodes`, false, "must be either unset or set to true"));
  const fields = Object.entries({ nodeName, nodeSelector, allNodes });
  return { setFields: fields.flatMap(([field, value]) => (value ? [`\`${field}\``] : [])), errors };
}

function nodesErrors(device: Device, path: string, perDeviceNodeSelection: boolean): FieldError[] {
  const when = "`perDeviceNodeSelection` is set to true in the ResourceSlice spec";
  if (!perDeviceNodeSelection)
    return (device.nodeName ?? device.nodeSelector ?? device.allNodes) === undefined
      ? []
      : [invalid(path, null, `\`nodeName\`, \`nodeSelector\` and \`allNodes\` can only be set if ${when}`)];
  const { setFields, errors } = nodeSelectionOf(device, path, "must not be empty");
  const oneOf = `exactly one of \`nodeName\`, \`nodeSelector\`, or \`allNodes\` is required when ${when}`;
  if (setFields.length === 0) errors.push(required(path, oneOf));
  if (setFields.length > 1) errors.push(invalid(path, `{${setFields.join(", ")}}`, oneOf));
  return errors;
}

function entriesErrors<T>(
  entries: Readonly<Record<string, T>>,
  path: string,
  check: (value: T, path: string) => FieldError[],
): FieldError[] {
  return Object.entries(entries).flatMap(([name, value]) => {
    const printed = name.length > 96 ? `${name.slice(0, 47)}...${name.slice(-46)}` : name;
    return [...attributeNameErrors(name, path), ...check(value, `${path}[${printed}]`)];
  });
}

const number = "(0|[1-9]\\d*)";
const preRelease = "(0|[1-9]\\d*|\\d*[a-zA-Z-][0-9a-zA-Z-]*)";
const semanticVersion = new RegExp(
  `^${number}(\\.${number}){2}(-${preRelease}(\\.${preRelease})*)?(\\+[0-9a-zA-Z-]+(\\.[0-9a-zA-Z-]+)*)?$`,
);

function attributeErrors(attribute: DeviceAttribute, path: string): FieldError[] {
  const { int, bool, string, version } = attribute;
  const errors = lengthErrors(string, `${path}.string`, 64);
  if (version !== undefined && !semanticVersion.test(version))
    errors.push(
      invalid(`${path}.version`, version, "must be a string compatible with semver.org spec 2.0.0"),
    );
  errors.push(...lengthErrors(version, `${path}.version`, 64));
  const count = [int, bool, string, version].filter((each) => each !== undefined).length;
  if (count === 1) return errors;
  const printed = count === 0 ? "" : goPrinted("DeviceAttribute", attribute);
  return [...errors, invalid(path, printed, "exactly one value must be specified")];
}

export function taintErrors({ key, value = "", effect }: DeviceTaint, path: string): FieldError[] {
  const errors = [
    ...labelKeyErrors(key, `${path}.key`),
    ...nameErrors(labelValueErrors, value, `${path}.value`),
  ];
  if (effect === "") errors.push(required(`${path}.effect`));
  else if (!taintEffects.includes(effect)) errors.push(notSupported(`${path}.effect`, effect, taintEffects));
  return errors;
}
