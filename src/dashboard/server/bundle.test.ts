import assert from "node:assert/strict";
import { test } from "node:test";
import { bundleModules } from "./bundle.ts";

const dataUrlOf = (text: string) => `data:text/javascript;base64,${btoa(text)}`;

test("bundled modules keep their own scopes, and a second bundle shares the state of the first", async () => {
  const first = dataUrlOf(
    bundleModules([
      { name: "lib/small.js", text: "var n=0;function t(){return++n}export{t as next};" },
      { name: "a.js", text: 'import {\n  next as n,\n} from "lib/small.js";\nexport const first = n();' },
    ]),
  );
  const second = bundleModules(
    [
      {
        name: "b.js",
        text: 'import { next } from "lib/small.js";\nexport async function n() {\n  return next();\n}',
      },
      { name: "c.js", text: 'export { n as second } from "b.js";\nexport { first } from "a.js";' },
    ],
    first,
  );
  const bundle = (await import(dataUrlOf(second))) as { first: number; second(): Promise<number> };
  assert.deepEqual([bundle.first, await bundle.second()], [1, 2]);
});

test("a statement whose meaning would change in a bundle is rejected", () => {
  for (const text of ["export let count = 0;", "export default 1;", 'import * as all from "a.js";'])
    assert.throws(
      () => bundleModules([{ name: "b.js", text }]),
      /^Error: failed to bundle b\.js: unsupported statement/,
    );
});
