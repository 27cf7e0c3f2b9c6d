/** Generates the table of the keys of trivet-settings in docs/reference/configmaps.md. */
import assert from "node:assert/strict";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import type { ConfigKey } from "#kube/contracts/config-key.ts";
import { code, table } from "./markdown.ts";

const section = /(?<=^## Keys of trivet-settings\n\n)[^]*?(?=\n\n)/m;

export function withClusterSettingsTable(page: string): string {
  assert.match(page, section);
  const rows = Object.values<ConfigKey>(clusterSettings).map(({ key, description, type, default: value }) => [
    code(key),
    description,
    type.expected,
    value === undefined ? "–" : code(type.format(value!)),
  ]);
  return page.replace(section, () => table(["Key", "Meaning", "Value", "Default"], rows));
}
