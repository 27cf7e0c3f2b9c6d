import assert from "node:assert/strict";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { checkEnvironment } from "./host.ts";

async function causesFor(text: string): Promise<string> {
  using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-check-"));
  const path = join(directory.path, "trivet");
  writeFileSync(path, text);
  return (await checkEnvironment(path)).problems.map(({ cause }) => cause.replace(path, "FILE")).join("\n");
}

test("a proxy that is not a URL fails the environment check, which does not print it", async () => {
  assert.equal(await causesFor("HTTPS_PROXY=socks5://me:p#w@proxy\nhttp_proxy=proxy:3128\nHTTP_PROXY="), "");
  for (const value of [
    "<http://proxy:3128>",
    "htp://proxy",
    "http://proxy:3128.",
    "http://me:pass #word@proxy",
  ])
    assert.equal(
      await causesFor(`https_proxy=${value}\nNO_PROXY=*`),
      "FILE: HTTPS_PROXY is not a valid http, https or socks5 URL",
    );
});
