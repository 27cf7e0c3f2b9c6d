/** Generates the table of built-in add-ons in docs/operate/addons.md. */
import assert from "node:assert/strict";
import { relative } from "node:path";
import { addonNames, builtInAddons } from "#kube/contracts/addons.ts";
import { code, table } from "./markdown.ts";

const section = /(?<=^## Built-in add-ons\n\n)[^]*?(?=\n\n)/m;

export function withAddonTable(page: string): string {
  assert.match(page, section);
  const rows = addonNames.map((name) => {
    const { guide, description, requires, isDefault } = builtInAddons[name];
    return [
      `[${code(name)}](${relative("operate", guide)})`,
      requires ? `${description}; also enables ${requires.map(code).join(" and ")}` : description,
      isDefault ? "On" : "Off",
    ];
  });
  return page.replace(section, () => table(["Add-on", "Purpose", "Default"], rows));
}
