/** Computes how much of a device's capacity a request consumes, according to the driver's request policy. */
import { getOwn } from "#lib/base/json.ts";
import { compareQuantities, formatQuantity, parseQuantity } from "#kube/kinds/quantity.ts";
import type { DeviceCapacity, ExactDeviceRequest } from "#kube/kinds/types/resource-v1.d.ts";
import type { DeviceOffer } from "./pool.ts";

/** Quantities, keyed by the device's capacity names. */
export type ConsumedCapacity = Record<string, string>;

/**
 * Returns an amount for every capacity of the device, or undefined if even an unused device cannot satisfy the request.
 */
export function consumedCapacityOf(
  offer: DeviceOffer,
  request: ExactDeviceRequest,
): ConsumedCapacity | undefined {
  const { capacity = {} } = offer.device;
  const requested = new Map<string, string>();
  for (const [name, amount] of Object.entries(request.capacity?.requests ?? {})) {
    const key = findQualifiedName(capacity, name, offer);
    if (key === undefined || compareQuantities(amount, 0) < 0) return undefined;
    requested.set(key, amount);
  }
  const entries: [string, string][] = [];
  for (const [name, available] of Object.entries(capacity)) {
    const amount = requested.get(name);
    const consumed =
      amount === undefined
        ? (available.requestPolicy?.default ?? available.value)
        : roundUp(amount, available);
    if (consumed === undefined || compareQuantities(consumed, available.value) > 0) return undefined;
    // Validation accepts a negative default or capacity. Such a share would make the device appear larger.
    if (offer.device.allowMultipleAllocations && compareQuantities(consumed, 0) < 0) return undefined;
    entries.push([name, consumed]);
  }
  return Object.fromEntries(entries);
}

/** Checks that the device has enough capacity for the sum of the shares. */
export function hasCapacityFor(
  { device }: DeviceOffer,
  shares: readonly (ConsumedCapacity | undefined)[],
): boolean {
  return Object.entries(device.capacity ?? {}).every(([name, { value }]) =>
    sumIsWithin(
      shares.map((each) => getOwn(each ?? {}, name)),
      value,
    ),
  );
}

/** A negative amount, such as one in a stored allocation, counts as zero. */
export function sumIsWithin(amounts: readonly (string | undefined)[], limit: string): boolean {
  const sum = amounts.reduce((total, each) => {
    const nano = each === undefined ? 0n : parseQuantity(each).nano;
    return nano > 0n ? total + nano : total;
  }, 0n);
  return sum <= parseQuantity(limit).nano;
}

/** Finds the key of an attribute or capacity. The driver's own domain is an optional prefix. */
export function findQualifiedName(
  named: object,
  name: string,
  { reference: { driver } }: DeviceOffer,
): string | undefined {
  const other = name.startsWith(`${driver}/`) ? name.slice(driver.length + 1) : `${driver}/${name}`;
  return [name, other].find((each) => Object.hasOwn(named, each));
}

/** Rounds up to the next amount that the policy allows. Returns undefined if there is none. */
function roundUp(amount: string, { value, requestPolicy: policy }: DeviceCapacity): string | undefined {
  if (policy?.validValues !== undefined)
    return policy.validValues.find((each) => compareQuantities(amount, each) <= 0);
  const { min, max, step } = policy?.validRange ?? {};
  if (min === undefined) return amount;
  let consumed = compareQuantities(amount, min) < 0 ? min : amount;
  if (step !== undefined && consumed === amount) {
    const [amountNano, minNano, stepNano] = [amount, min, step].map((each) => parseQuantity(each).nano) as [
      bigint,
      bigint,
      bigint,
    ];
    const nano = minNano + ((amountNano - minNano + stepNano - 1n) / stepNano) * stepNano;
    // Compare before formatting, because parsing the text would cap it at the largest int64.
    if (nano > parseQuantity(value).nano) return undefined;
    consumed = formatQuantity({ nano, format: parseQuantity(step).format });
  }
  return max !== undefined && compareQuantities(consumed, max) > 0 ? undefined : consumed;
}
