/** Generates the table of the keys of trivet-settings in docs/reference/configmaps.md. */
import assert from "node:assert/strict";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import type { ConfigKey } from "#kube/contracts/config-key.ts";
import { code, table } from "./markdown.ts";

const section = /(?<=^## Keys of trivet-settings\n\n)[^]*?(?=\n\n)/m;

export function withClusterSettingsTable(page: string): string {
  assert.match(page, section);
  const rows = Object.values<ConfigKey>(clusterSettings).map(({ key, description, type, ...values }) => [
    code(key),
    description,
    type.expected,
    ...[values.default, values.initial, values.safe].map((each) =>
      each === undefined ? "–" : code(type.format(each!)),
    ),
  ]);
  return page.replace(section, () =>
    table(["Key", "Meaning", "Value", "If unset", "New cluster", "Safe value"], rows),
  );
}
