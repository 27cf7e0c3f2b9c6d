import assert from "node:assert/strict";
import { mkdtempDisposable, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { specVersion } from "./spec-version.ts";

for (const [expected, supportedVersions] of [
  ["0.4.0", ["0.3.1", "0.4.0"]],
  ["1.0.0", ["0.4.0", "1.0.0", "1.1.0"]],
] as const)
  test(`plugins that support up to ${supportedVersions.at(-1)} are configured with ${expected}`, async () => {
    await using directory = await mkdtempDisposable(join(tmpdir(), "trivet-cni-"));
    const script = `#!/bin/sh\n[ "$CNI_COMMAND" = VERSION ] && echo '${JSON.stringify({ supportedVersions })}'\n`;
    await writeFile(join(directory.path, "bridge"), script, { mode: 0o755 });
    assert.equal(await specVersion(directory.path), expected);
  });
