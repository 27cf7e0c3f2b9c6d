/** Validates the status of a ResourceClaim: its allocation, its consumers and the device status that drivers report. */
import type {
  AllocatedDeviceStatus,
  AllocationResult,
  ResourceClaimConsumerReference,
  ResourceClaimSpec,
} from "#kube/kinds/types/resource-v1.d.ts";
import { conditionErrors } from "../conditions.ts";
import { validateNodeSelector } from "../core/scheduling.ts";
import { driverNameErrors } from "../core/volume-sources.ts";
import { deepEqual } from "../equality.ts";
import { type FieldError, forbidden, invalid, notSupported, required, tooMany } from "../field-error.ts";
import { goPrinted } from "../go/go-print.ts";
import { dnsLabelErrors } from "../names.ts";
import { interfaceAddressErrors } from "../strict-ip.ts";
import { maxDevicesPerClaim, referenceErrors, referencesErrors, tolerationErrors } from "./claim-spec.ts";
import {
  bindingConditionErrors,
  configurationErrors,
  driverDataErrors,
  lengthErrors,
  listErrors,
  nameErrors,
  poolNameErrors,
} from "./device-fields.ts";
import type { DeviceReference, ResourceClaim } from "./types.ts";

/** The maximum number of consumers for which a ResourceClaim can be reserved. */
export const maxClaimConsumers = 256;

/** Returns a unique key for a device, or for one share of a device. */
export function shareKey({ driver, pool, device, shareID = "" }: DeviceReference): string {
  return `${driver} ${pool} ${device} ${shareID}`;
}

/**
 * Removes the driver-reported status of deallocated devices, so that the client that deallocates them does not have to.
 */
export function dropDeallocatedDevices({ status }: ResourceClaim, old: ResourceClaim): void {
  const deallocated = sharesOf(old.status.allocation).difference(sharesOf(status.allocation));
  const kept = (status.devices ?? []).filter((each) => !deallocated.has(shareKey(each)));
  if (kept.length > 0) status.devices = kept;
  else delete status.devices;
}

export function claimStatusErrors(claim: ResourceClaim, old: ResourceClaim): FieldError[] {
  const { allocation, reservedFor, devices } = claim.status;
  const allocated = sharesOf(allocation);
  const errors = [
    ...listErrors(reservedFor, "status.reservedFor", maxClaimConsumers, consumerErrors, ({ uid }) => uid),
    ...listErrors(
      devices,
      "status.devices",
      Infinity,
      (each, itemPath) => deviceStatusErrors(each, itemPath, allocated),
      printDeviceId,
    ),
    ...reservationErrors(claim, old),
  ];
  if (allocation === undefined) return errors;
  if (old.status.allocation === undefined) errors.push(...allocationErrors(allocation, claim.spec));
  else if (!deepEqual(allocation, old.status.allocation))
    errors.push(
      invalid("status.allocation", goPrinted("AllocationResult", allocation), "field is immutable"),
    );
  return errors;
}

function sharesOf(allocation: AllocationResult | undefined): Set<string> {
  return new Set(allocation?.devices.results?.map(shareKey));
}

function printDeviceId(reference: DeviceReference): unknown {
  return goPrinted("SharedDeviceID", reference);
}

function consumerErrors(consumer: ResourceClaimConsumerReference, path: string): FieldError[] {
  return (["resource", "name", "uid"] as const).flatMap((field) =>
    consumer[field] === "" ? [required(`${path}.${field}`)] : [],
  );
}

function reservationErrors({ metadata, status }: ResourceClaim, old: ResourceClaim): FieldError[] {
  const { allocation, reservedFor = [] } = status;
  const forbid = (detail: string) => [forbidden("status.reservedFor", detail)];
  if (reservedFor.length === 0) return [];
  if (allocation === undefined) return forbid("may not be specified when `allocated` is not set");
  const isNew = (consumer: ResourceClaimConsumerReference) =>
    !old.status.reservedFor?.some((each) => deepEqual(each, consumer));
  return metadata.deletionTimestamp !== undefined && reservedFor.some(isNew)
    ? forbid("new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set")
    : [];
}

function allocationErrors(
  { devices, nodeSelector }: AllocationResult,
  spec: ResourceClaimSpec,
): FieldError[] {
  const path = "status.allocation";
  return [
    ...listErrors(devices.results, `${path}.devices.results`, maxDevicesPerClaim, (result, itemPath) => [
      ...referenceErrors(result.request, `${itemPath}.request`, spec),
      ...deviceNameErrors(result, itemPath),
      ...bindingConditionErrors(result, itemPath),
      ...listErrors(result.tolerations, `${itemPath}.tolerations`, Infinity, tolerationErrors),
      ...shareErrors(result, itemPath),
    ]),
    ...listErrors(devices.config, `${path}.devices.config`, 64, (config, itemPath) => [
      ...sourceErrors(config.source, `${itemPath}.source`),
      ...referencesErrors(config.requests, `${itemPath}.requests`, spec),
      ...configurationErrors(config, itemPath),
    ]),
    ...(nodeSelector === undefined ? [] : validateNodeSelector(nodeSelector, `${path}.nodeSelector`)),
  ];
}

function sourceErrors(source: string, path: string): FieldError[] {
  const sources = ["FromClaim", "FromClass"];
  if (source === "") return [required(path)];
  return sources.includes(source) ? [] : [notSupported(path, source, sources)];
}

function deviceNameErrors({ driver, pool, device }: DeviceReference, path: string): FieldError[] {
  return [
    ...driverNameErrors(driver, `${path}.driver`),
    ...poolNameErrors(pool, `${path}.pool`),
    ...nameErrors(dnsLabelErrors, device, `${path}.device`),
  ];
}

function shareErrors({ shareID }: DeviceReference, path: string): FieldError[] {
  const problem = shareID === undefined ? undefined : uuidProblem(shareID);
  return problem === undefined ? [] : [invalid(`${path}.shareID`, shareID, problem)];
}

/** Upstream also parses UUIDs without dashes, in braces or as URNs, but then rejects them as not normalized. */
function uuidProblem(text: string): string | undefined {
  const dashed = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
  if (dashed.test(text)) return undefined;
  if (![32, 36, 38, 45].includes(text.length))
    return `error validating uid: invalid UUID length: ${text.length}`;
  const bare = text.toLowerCase().replace(/^urn:uuid:(.*)$|^\{(.*)\}$/, "$1$2");
  return dashed.test(bare) || /^[0-9a-f]{32}$/i.test(text)
    ? "uid must be in RFC 4122 normalized form, `xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx` with lowercase hexadecimal characters"
    : "error validating uid: invalid UUID format";
}

function deviceStatusErrors(
  deviceStatus: AllocatedDeviceStatus,
  path: string,
  allocated: ReadonlySet<string>,
): FieldError[] {
  const { data = null, networkData: network = {} } = deviceStatus;
  const conditions = deviceStatus.conditions ?? [];
  return [
    ...deviceNameErrors(deviceStatus, path),
    ...shareErrors(deviceStatus, path),
    ...(allocated.has(shareKey(deviceStatus))
      ? []
      : [invalid(path, printDeviceId(deviceStatus), "must be an allocated device in the claim")]),
    ...(conditions.length > 8 ? [tooMany(`${path}.conditions`, conditions.length, 8)] : []),
    ...conditionErrors(conditions, `${path}.conditions`),
    ...(data === null ? [] : driverDataErrors(data, `${path}.data`)),
    ...lengthErrors(network.interfaceName, `${path}.networkData.interfaceName`, 256),
    ...lengthErrors(network.hardwareAddress, `${path}.networkData.hardwareAddress`, 128),
    ...listErrors(network.ips, `${path}.networkData.ips`, 16, interfaceAddressErrors, String),
  ];
}
