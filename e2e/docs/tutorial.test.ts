/** Follows the quick start and the tutorial: runs every `sh` block, and expects the output that the page shows. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { hostname } from "node:os";
import { test } from "node:test";
import { waitUntil } from "#lib/async/wait.ts";
import { defaultLabDir } from "#lab/names.ts";
import { preinstallNginx } from "../../scripts/test-programs/ingress.ts";
import { skipUnlessNginx } from "../ingress/stage.ts";
import { launcher, waitTimeoutMs, root, run } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";
import { matchesOutput, readSteps } from "./transcript.ts";
import type { Step } from "./transcript.ts";

/** A reader repeats these commands until the cluster has caught up. All others must succeed the first time. */
const query = /^(kubectl get |curl |sudo .*trivet status)/;

/** Makes consecutive blocks behave like one terminal session, by carrying over the exported variables. */
const prelude = `
exec 2>&1
[ ! -e ~/.exports ] || . ~/.exports
trap 'export -p > ~/.exports' EXIT
sudo() { env -u KUBECONFIG "$@"; }
cd '${root}'
`;

test("the quick start and the tutorial work as written", { skip: skipUnlessNginx }, async (t) => {
  // Not below /var/lib, which the lab's nodes do not share.
  const home = mkdtempSync("/var/tmp/trivet-tutorial-");
  const env = {
    HOME: home,
    PATH: `${process.env["TRIVET_COMMANDS_PREFIX"] ?? "/usr/local"}/bin:${process.env["PATH"]}`,
    npm_config_update_notifier: "false",
  };
  t.after(async () => {
    await TestLab.down();
    await run(launcher, ["reset", "--yes"], { env });
    rmSync(home, { recursive: true, force: true });
  });
  for (const page of ["docs/start/quick-start.md", "docs/start/tutorial.md"]) {
    const steps = readSteps(readFileSync(`${root}/${page}`, "utf8"));
    assert.ok(steps.length > 0, `${page} has no commands`);
    for (const step of steps) {
      await follow(page, step, env);
      if (step.script.includes("trivet lab up")) provideNginx();
    }
  }
});

test("output matches only if it differs in variable parts or where the page is shortened", () => {
  assert.ok(matchesOutput("n1   Ready   5s\n...\n", "n1 Ready 2m3s\nn2 Ready 1s\n"));
  assert.ok(!matchesOutput("n1 Ready 5s\n", "n1 NotReady 5s\n"));
  assert.ok(!matchesOutput("n1 Ready 5s\n", "n1 Ready 5s\nn2 Ready 1s\n"));
});

/** The tutorial's reader installs nginx on the machine. Tests must not, because that starts a web server. */
function provideNginx(): void {
  for (const node of ["n1", "n2", "n3"])
    preinstallNginx(`${defaultLabDir}/hosts/${node}/var/lib/trivet/ingress`);
}

async function follow(page: string, step: Step, env: { HOME: string }): Promise<void> {
  let report = "";
  const attempt = async (): Promise<boolean> => {
    const { code, stdout } = await run("bash", ["-eo", "pipefail", "-c", prelude + step.script], { env });
    const output = stdout
      .replaceAll(env.HOME, "/home/you")
      .replaceAll(root, "/home/you/trivet")
      .replaceAll(new RegExp(`\\b${hostname()}\\b`, "g"), "myhost");
    report = `${page}:${step.line}\n${step.script}exited with ${code} and printed:\n${output}`;
    return code === 0 && matchesOutput(step.output ?? "...", output);
  };
  const lines = step.script.trim().split("\n");
  const isQuery = lines.every((line) => query.test(line));
  assert.ok(
    isQuery || !lines.some((line) => query.test(line)),
    `${page}:${step.line}: a query needs its own block, because it races with the commands before it`,
  );
  const passed = isQuery
    ? await waitUntil(attempt, { timeoutMs: waitTimeoutMs, intervalMs: 700 })
    : await attempt();
  assert.ok(passed, `${report}\nThe page shows:\n${step.output ?? "no output"}`);
}
