/**
 * Entry point of `npm run conformance`: validates the arguments, then runs Kubernetes' end-to-end suite on a test host
 * (a temporary sandbox without outside connectivity).
 */
import { spawnSync } from "node:child_process";
import { installPackages } from "#ops/service/preflight.ts";
import { missingPackages } from "#ops/service/program-checks.ts";
import { runOnTestHost } from "../../scripts/test-host.ts";
import { isRoot, launcher, must } from "../harness/harness.ts";
import { parseOptions } from "./options.ts";
import { needsGuests } from "./test-sets.ts";

const options = parseOptions(process.argv.slice(2));
if (!isRoot) {
  console.error("error: the lab needs root. Run the command with sudo.");
  process.exit(2);
}
// Nothing can be downloaded on the test host. Running `./trivet` updates the npm packages if the lock file has changed.
await must(launcher, ["version"]);
const missing = missingPackages();
if (missing.length > 0) {
  console.log(`installing ${missing.join(", ")}`);
  await installPackages(missing);
}
const args = [...process.execArgv, `${import.meta.dirname}/run.ts`, JSON.stringify(options)];
// Guests have their own network without a way out, and building their disk needs downloads.
process.exitCode = options.sets.some(needsGuests)
  ? (spawnSync(process.execPath, args, { stdio: "inherit" }).status ?? 2)
  : await runOnTestHost([process.execPath, ...args]);
