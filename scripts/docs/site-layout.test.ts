import assert from "node:assert/strict";
import { test } from "node:test";
import { indexPath, parsePage } from "./page.ts";
import { readText } from "./repository.ts";
import { sidebarOf, siteHref } from "./site-layout.ts";

test("the sidebar follows the index, without the links of its introduction", () => {
  const index =
    "# Trivet manual\nRead the [FAQ](start/faq.md).\n## Start\n- [The lab](start/lab.md): details";
  assert.deepEqual(sidebarOf(parsePage(indexPath, index)), [
    { text: "Start", collapsed: false, items: [{ text: "The lab", link: "/start/lab.md" }] },
  ]);
});

test("the home page names the version of package.json", () => {
  const { version } = JSON.parse(readText("package.json")) as { version: string };
  assert.equal(/describes \*\*Trivet (\S+)\*\*/.exec(readText(indexPath))?.[1], version);
});

test("a link leads to its target's place on the site, or is removed", () => {
  const published = new Set([indexPath, "CHANGELOG.md", "src/lib/README.md"]);
  for (const [href, expected] of Object.entries({
    "../README.md#start": "/index.md#start",
    "../../CHANGELOG.md": "/project/CHANGELOG.md",
    "../../src/lib": "/project/src/lib/index.md",
    "../../src/lib/a.ts": undefined,
    "https://example.com": "https://example.com",
  }))
    assert.equal(siteHref("docs/start/lab.md", href, published), expected);
});
