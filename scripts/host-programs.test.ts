import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { test } from "node:test";
import { packageOf } from "#lib/host/programs.ts";
import { readText, root } from "./docs/repository.ts";
import { programsInModule, programsInScript } from "./host-programs.ts";

test("every program that Trivet runs is declared in src/lib/host/programs.ts", () => {
  const files = globSync(["trivet", "src/**/*.{ts,sh}", "packaging/archive/*"], {
    cwd: root,
    exclude: ["**/*.test*.ts", "src/{kube,sim}/**", "src/dashboard/page/**"],
  });
  const shipped = ["trivet", "kubectl"];
  const undeclared = files.flatMap((file) =>
    (file.endsWith(".ts") ? programsInModule : programsInScript)(readText(file))
      .filter((program) => packageOf(program) === undefined && !shipped.includes(program))
      .map((program) => `${file}: ${program}`),
  );
  assert.deepEqual(undeclared, []);
});

test("programs are found in calls, command lines and inline scripts", () => {
  const source = `
    const tool = "/usr/bin/jq";
    const script = 'if curl "$(whoami); text" | A=1 gzip; then exec pv; fi # no; comment';
    const container = { command: ["sh", "-c", "httpd"] };
    await run(tool, ["length"]);
    await tools.run(["zfs", "list"]);
    startProcess("sh", ["-ec", script]);`;
  assert.deepEqual(programsInModule(source), ["jq", "zfs", "sh", "curl", "whoami", "gzip", "pv"]);
});
