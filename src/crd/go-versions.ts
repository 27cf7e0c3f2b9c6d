/** Versions of a CustomResourceDefinition as upstream prints them in errors. */
import { equalJson } from "#base/json.ts";
import type { CustomVersion, PrinterColumn } from "./definition.ts";

/** Whether all versions have it alike, so that upstream's internal form has it at the top. */
export function hoists(
  versions: readonly CustomVersion[],
  part: (version: CustomVersion) => unknown,
): boolean {
  const [first, ...others] = versions;
  return first !== undefined && others.every((each) => equalJson(part(first), part(each)));
}

/** As upstream's internal form is printed: what all versions have alike has left them for the top. */
export function goVersions(versions: readonly CustomVersion[], isGiven = true): { goSyntax: string } {
  const type = "apiextensions.CustomResourceDefinitionVersion";
  if (versions.length === 0) return { goSyntax: isGiven ? `[]${type}{}` : `[]${type}(nil)` };
  const own = <T>(version: CustomVersion, part: (version: CustomVersion) => T): T | undefined =>
    hoists(versions, part) ? undefined : part(version);
  const each = versions.map((version) => {
    const pointer = (name: string, value: unknown) =>
      `(*${name})(${value === undefined ? "nil" : "0xc000000000"})`;
    return (
      `${type}{Name:${JSON.stringify(version.name ?? "")}, Served:${String(version.served ?? false)}, ` +
      `Storage:${String(version.storage ?? false)}, Deprecated:${String(version.deprecated ?? false)}, ` +
      `DeprecationWarning:${pointer("string", version.deprecationWarning)}, ` +
      `Schema:${pointer(
        "apiextensions.CustomResourceValidation",
        own(version, ({ schema }) => schema),
      )}, ` +
      `Subresources:${pointer(
        "apiextensions.CustomResourceSubresources",
        own(version, ({ subresources }) => subresources),
      )}, ` +
      `AdditionalPrinterColumns:${goColumns(own(version, (some) => some.additionalPrinterColumns))}, ` +
      `SelectableFields:${goFields(own(version, (some) => some.selectableFields))}}`
    );
  });
  return { goSyntax: `[]${type}{${each.join(", ")}}` };
}

function goColumns(columns: readonly PrinterColumn[] | undefined): string {
  const type = "apiextensions.CustomResourceColumnDefinition";
  return goList(type, columns, (each) => {
    const texts = [each.name, each.type, each.format, each.description].map((text) =>
      JSON.stringify(text ?? ""),
    );
    return (
      `${type}{Name:${texts[0]}, Type:${texts[1]}, Format:${texts[2]}, Description:${texts[3]}, ` +
      `Priority:${each.priority ?? 0}, JSONPath:${JSON.stringify(each.jsonPath ?? "")}}`
    );
  });
}

function goFields(fields: readonly { jsonPath: string }[] | undefined): string {
  const type = "apiextensions.SelectableField";
  return goList(type, fields, (each) => `${type}{JSONPath:${JSON.stringify(each.jsonPath ?? "")}}`);
}

function goList<T>(type: string, list: readonly T[] | undefined, print: (each: T) => string): string {
  return list === undefined ? `[]${type}(nil)` : `[]${type}{${list.map(print).join(", ")}}`;
}
