/** Walks everything that a node has created on its host, and tries to read and write it as another user. */
import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { must } from "../harness/harness.ts";

const roots = ["/etc", "/opt/cni", "/run", "/var/lib", "/var/log"];
/** The test host keeps its copies of system directories here. */
const skipped = ["/run/overlays", "/var/lib/private-copies"];

/** Programs, and host settings that the kernel shows to every user anyway. */
const publicFiles = [
  /^\/etc\/(crictl\.yaml|trivet-group|group-?)$/,
  /^\/opt\/cni\/bin\//,
  /^\/run\/(netns\/|mount\/|trivet-sysctls-)/,
  /^\/var\/lib\/(trivet\.owner$|trivet-lab-local\/)/,
];

const probe = `for path; do
  [ -L "$path" ] && continue
  [ -w "$path" ] && echo "writable $path"
  [ -f "$path" ] && [ -r "$path" ] && echo "readable $path"
done; true`;

/** Root makes the list, so that it includes the files in directories that others can enter but not list. */
export async function checkOtherUser(dataDir: string): Promise<void> {
  const since = `@${Math.floor(statSync(dataDir).birthtimeMs / 1000) - 1}`;
  const pruned = skipped.flatMap((path) => ["-path", path, "-prune", "-o"]);
  // Nothing below a directory with these modes is reachable.
  const closed = ["-type", "d", "-user", "root", "-group", "root", "!", "-perm", "/001", "-prune", "-o"];
  const asOther = ["setpriv", "--reuid=54321", "--regid=54321", "--clear-groups", "sh", "-c", probe, "sh"];
  const action = ["-newerct", since, "-exec", ...asOther, "{}", "+"];
  const output = await must("find", [...roots, "-ignore_readdir_race", ...pruned, ...closed, ...action]);
  const findings = output.split("\n").filter(Boolean);
  assert.ok(findings.includes("readable /var/lib/trivet.owner"), "the walk has missed the node's files");
  assert.deepEqual(
    findings.filter((line) => !publicFiles.some((pattern) => pattern.test(line.replace(/^readable /, "")))),
    [],
  );
}
