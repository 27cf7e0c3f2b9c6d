/** Validation of what a version of a CustomResourceDefinition has beside its schema. */
import { duplicate, invalid, required, tooMany } from "#kinds/field-error.ts";
import type { FieldError } from "#kinds/field-error.ts";
import type { CustomVersion, PrinterColumn } from "./definition.ts";
import { parseJsonPath } from "./json-path.ts";

export function validateSubresources(version: CustomVersion, path: string): FieldError[] {
  const scale = version.subresources?.scale;
  if (scale === undefined) return [];
  const errors: FieldError[] = [];
  const check = (
    field: keyof typeof scale,
    prefixes: readonly string[],
    where: string,
    isRequired: boolean,
  ) => {
    const value = scale[field] ?? "";
    const at = `${path}.scale.${field}`;
    if (value === "") {
      if (isRequired) errors.push(required(at));
    } else if (!value.startsWith("."))
      errors.push(invalid(at, value, "must be a simple json path starting with ."));
    else if (!prefixes.some((prefix) => value.startsWith(prefix)))
      errors.push(invalid(at, value, `should be a json path under ${where}`));
  };
  check("specReplicasPath", [".spec."], ".spec", true);
  check("statusReplicasPath", [".status."], ".status", true);
  check("labelSelectorPath", [".spec.", ".status."], "either .spec or .status", false);
  return errors;
}

const columnTypes = ["boolean", "date", "integer", "number", "string"];
const columnFormats = ["byte", "date", "date-time", "double", "float", "int32", "int64", "password"];

export function validateColumns(columns: readonly PrinterColumn[] | undefined, path: string): FieldError[] {
  const errors: FieldError[] = [];
  for (const [index, column] of (columns ?? []).entries()) {
    const at = `${path}[${index}]`;
    if ((column.name ?? "") === "") errors.push(required(`${at}.name`));
    const types = `must be one of ${columnTypes.join(",")}`;
    if (!column.type) errors.push(required(`${at}.type`, types));
    else if (!columnTypes.includes(column.type)) errors.push(invalid(`${at}.type`, column.type, types));
    if (column.format !== undefined && column.format !== "" && !columnFormats.includes(column.format))
      errors.push(invalid(`${at}.format`, column.format, `must be one of ${columnFormats.join(",")}`));
    if ((column.jsonPath ?? "") === "") errors.push(required(`${at}.JSONPath`));
    else if (!column.jsonPath.startsWith("."))
      errors.push(invalid(`${at}.JSONPath`, column.jsonPath, "must be a simple json path starting with ."));
  }
  return errors;
}

/** Upstream's limit for one version. */
const selectableFieldsMax = 8;

/** `needed`: how upstream names the missing schema, which is another way for each of the two places. */
export function validateSelectableFields(version: CustomVersion, path: string, needed: string): FieldError[] {
  const errors: FieldError[] = [];
  const { selectableFields, schema } = version;
  if (selectableFields === undefined) return [];
  if (schema?.openAPIV3Schema === undefined)
    return [invalid(path, "", `selectableFields may only be set when ${needed}`)];
  const paths = new Set<string>();
  for (const [index, { jsonPath }] of selectableFields.entries()) {
    const at = `${path}[${index}].jsonPath`;
    if ((jsonPath ?? "") === "") {
      errors.push(required(at));
      continue;
    }
    if (!/^[.[]/.test(jsonPath)) {
      errors.push(
        invalid(
          at,
          jsonPath,
          `is an invalid path: expected [ or . but got: ${jsonPath.split(/[.[]/, 1).join()}`,
        ),
      );
      continue;
    }
    const steps = parseJsonPath(jsonPath);
    let target = schema.openAPIV3Schema as typeof schema.openAPIV3Schema | undefined;
    for (const step of steps ?? [])
      target = step.type === "member" ? target?.properties?.[step.name] : undefined;
    if (steps === undefined || target === undefined) {
      errors.push(invalid(at, jsonPath, "is an invalid path: does not refer to a valid field"));
      continue;
    }
    if (jsonPath.startsWith(".metadata"))
      errors.push(invalid(at, jsonPath, "must not point to fields in metadata"));
    if (!["string", "boolean", "integer"].includes(target.type ?? ""))
      errors.push(
        invalid(
          at,
          jsonPath,
          "must point to a field of type string, boolean or integer. Enum string fields and strings with formats are allowed.",
        ),
      );
    if (paths.has(jsonPath)) errors.push(duplicate(at, jsonPath));
    paths.add(jsonPath);
  }
  if (paths.size > selectableFieldsMax) errors.push(tooMany(path, paths.size, selectableFieldsMax));
  return errors;
}
