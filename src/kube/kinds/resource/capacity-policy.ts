/** Validates a capacity request policy, which limits the amounts that claims can request from a shared device. */
import type { CapacityRequestPolicy } from "#kube/kinds/types/resource-v1.d.ts";
import { type FieldError, forbidden, invalid, required, tightened } from "../field-error.ts";
import {
  addQuantities,
  compareQuantities,
  formatQuantity,
  parseQuantity,
  quantityValue,
} from "../quantity.ts";
import { listErrors } from "./device-fields.ts";

export function requestPolicyErrors(
  policy: CapacityRequestPolicy,
  capacity: string,
  path: string,
): FieldError[] {
  const { default: defaultValue, validValues = [], validRange } = policy;
  if (validValues.length === 0 && validRange === undefined) return [];
  if (validValues.length > 0 && validRange !== undefined)
    return [
      forbidden(
        path,
        'exactly one policy can be specified, cannot specify "validValues" and "validRange" at the same time',
      ),
    ];
  if (!defaultValue)
    return [
      required(`${path}.default`, `required when ${validRange ? "validRange" : "validValues"} is defined`),
    ];
  return validRange === undefined
    ? valuesErrors(validValues, defaultValue, capacity, `${path}.validValues`)
    : rangeErrors(validRange, defaultValue, capacity, `${path}.validRange`);
}

function valuesErrors(
  values: readonly string[],
  defaultValue: string,
  capacity: string,
  path: string,
): FieldError[] {
  const max = 10;
  const includesDefault =
    values.length <= max && values.some((each) => compareQuantities(each, defaultValue) === 0);
  return [
    ...values.flatMap((each, index) =>
      errorIfGreater(
        values[index - 1] ?? each,
        each,
        `${path}[${index}]`,
        "values must be sorted in ascending order",
        each,
      ),
    ),
    ...listErrors(
      values,
      path,
      max,
      (each, fieldPath) =>
        errorIfGreater(each, capacity, fieldPath, `option is larger than capacity value: ${capacity}`),
      (each) => String(quantityValue(each)),
    ),
    ...(includesDefault
      ? []
      : [invalid(path, defaultValue, "default value is not valid according to the requestPolicy")]),
  ];
}

function rangeErrors(
  { min, max, step }: NonNullable<CapacityRequestPolicy["validRange"]>,
  defaultValue: string,
  capacity: string,
  path: string,
): FieldError[] {
  if (min === undefined) return [required(`${path}.min`, "required when validRange is defined")];
  const errors = [
    ...errorIfGreater(min, capacity, `${path}.min`, `min is larger than capacity value: ${capacity}`),
    ...errorIfGreater(min, defaultValue, `${path}.default`, `default is less than min: ${min}`, defaultValue),
  ];
  if (max !== undefined)
    errors.push(
      ...errorIfGreater(min, max, `${path}.max`, `min is larger than max: ${max}`),
      ...errorIfGreater(max, capacity, `${path}.max`, `max is larger than capacity value: ${capacity}`),
      ...errorIfGreater(defaultValue, max, `${path}.default`, `default is more than max: ${max}`),
    );
  if (step === undefined) return errors;
  const fieldPath = `${path}.step`;
  if (compareQuantities(step, 0) <= 0)
    return [...errors, invalid(fieldPath, step, "must be greater than zero")];
  const next = formatQuantity(addQuantities(parseQuantity(min), parseQuantity(step)));
  errors.push(
    ...errorIfGreater(
      next,
      capacity,
      fieldPath,
      `one step ${next} is larger than capacity value: ${capacity}`,
      step,
    ),
  );
  const outOfBounds = Object.entries({ default: defaultValue, min, max, step }).flatMap(([field, value]) =>
    value === undefined ? [] : boundsErrors(value, `${path}.${field}`),
  );
  if (outOfBounds.length > 0) return [...errors, ...tightened(outOfBounds)];
  for (const value of max === undefined ? [defaultValue] : [defaultValue, max])
    if ((quantityValue(value) - quantityValue(min)) % quantityValue(step) !== 0)
      errors.push(
        invalid(fieldPath, value, `value is not a multiple of a given step (${step}) from (${min})`),
      );
  return errors;
}

function boundsErrors(amount: string, path: string): FieldError[] {
  if (compareQuantities(amount, 0) < 0) return [invalid(path, amount, "must be greater than or equal to 0")];
  // Parsing caps a quantity at the limit, so only its text, such as "10E", shows that it is larger.
  const limit = "9223372036854775807";
  return amount !== limit && compareQuantities(amount, limit) === 0
    ? [invalid(path, amount, `must not be larger than ${limit}`)]
    : [];
}

function errorIfGreater(
  amount: string,
  limit: string,
  path: string,
  detail: string,
  errorValue = amount,
): FieldError[] {
  return compareQuantities(amount, limit) > 0 ? [invalid(path, errorValue, detail)] : [];
}
