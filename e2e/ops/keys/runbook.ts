/** Runs the commands of the manual's runbook for lost credentials. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { matchesOutput, readSteps } from "../../docs/transcript.ts";
import { launcher, root } from "../../harness/harness.ts";
import { commandOptions } from "./cluster.ts";
import type { Cluster } from "./cluster.ts";

const page = "docs/security/lost-credentials.md";
const prelude = `exec 2>&1
cd
sudo() { "$@"; }
trivet() { '${launcher}' "$@"; }
`;

/** Runs the `sh` blocks of the section with this heading on n1, and checks their output. The page's node-3 is n3. */
export async function followRunbook({ lab }: Cluster, heading: RegExp): Promise<void> {
  const sections = readFileSync(`${root}/${page}`, "utf8").replaceAll("node-3", "n3").split(/^## /m).slice(1);
  const steps = sections.filter((each) => heading.test(each.split("\n")[0]!)).flatMap(readSteps);
  assert.ok(steps.length > 0, `${page} has no commands below a heading that matches ${heading}`);
  for (const { script, output = "..." } of steps) {
    const { code, stdout } = await lab.run(
      "n1",
      ["bash", "-eo", "pipefail", "-c", prelude + script],
      commandOptions,
    );
    assert.ok(
      code === 0 && matchesOutput(output, stdout),
      `${script}exited with ${code} and printed:\n${stdout}`,
    );
  }
}
