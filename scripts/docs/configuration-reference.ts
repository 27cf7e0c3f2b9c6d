/** Generates the reference of config.yaml from the table of settings. */
import { defaultConfigPath, settingKeys, settings } from "#ops/config/settings.ts";
import type { SettingKey } from "#ops/config/settings.ts";
import { code, generatedPage, prose, table } from "./markdown.ts";

/** The part of JSON Schema that the settings use. */
interface Schema {
  type?: string | string[];
  enum?: (string | number | null)[];
  description?: string;
  properties?: Record<string, Schema>;
  propertyNames?: Schema;
  additionalProperties?: Schema | false;
  items?: Schema;
}

const header = ["Key", "Value", "Description"];
const typeNames: Record<string, string> = { object: "map", array: "list" };

export function configurationReference(): string {
  const sections = Map.groupBy(settingKeys, (key) => settings[key].heading);
  return generatedPage("Configuration keys", [
    `This page lists every key of ${code(defaultConfigPath)}. All keys are optional. Each key (\`api-port\`) is also a\n` +
      "flag of `trivet up` (`--api-port`) and an environment variable (`TRIVET_API_PORT`).",
    "[Configuration](../install/configuration.md) explains how to apply the file, and what the last two columns mean.\n" +
      "Editors can validate the file with the [JSON schema](../config.schema.json).",
    ...[...sections].flatMap(([name, keys]) => [
      `## ${name}`,
      table([...header, "Scope", "Takes effect"], keys.map(row)),
      ...keys.flatMap(entryFields),
    ]),
  ]);
}

function row(key: SettingKey): string[] {
  const { argument, description, shape, scope, takesEffect, isKept } = settings[key];
  const schema = shape.schema as Schema;
  const names = schema.propertyNames?.enum ? `. Names: ${valueOf(schema.propertyNames)}` : "";
  const isScalar = !shape.isCollection && !schema.enum && schema.type !== "boolean";
  return [
    code(key),
    isScalar ? argument.slice(1, -1) : valueOf(schema),
    prose(description) + names,
    scope,
    takesEffect + (isKept ? "; kept when removed" : ""),
  ];
}

/** Describes the entries of a map or list, if they have fields. */
function entryFields(key: SettingKey): string[] {
  const schema = settings[key].shape.schema as Schema;
  const rows = Object.entries((schema.additionalProperties || schema.items)?.properties ?? {}).map(
    ([name, field]) => [code(name), valueOf(field), prose(field.description ?? "")],
  );
  return rows.length === 0 ? [] : [`### Entries of ${code(key)}`, table(header, rows)];
}

/** Returns the choices, or else the first type. The other types are shorthands. */
function valueOf(schema: Schema): string {
  if (schema.enum) return schema.enum.flatMap((each) => (each === null ? [] : code(String(each)))).join(", ");
  const [type = ""] = [schema.type].flat();
  return typeNames[type] ?? type;
}
