/**
 * Suspends all processes of a cgroup and its descendants. Unlike SIGSTOP, the processes and their parents cannot notice
 * it, and none escapes by forking. `path` is relative to the root of the cgroup tree. A missing cgroup is ignored.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { waitUntil } from "#lib/async/wait.ts";

const v2 = {
  control: "cgroup.freeze",
  frozen: "1",
  thawed: "0",
  state: "cgroup.events",
  done: /^frozen 1$/m,
};
const v1 = {
  control: "freezer.state",
  frozen: "FROZEN",
  thawed: "THAWED",
  state: "freezer.state",
  done: /^FROZEN$/m,
};

/** A hybrid host has the last two. cgroup v2 is preferred, because its frozen processes can still be killed. */
const freezers = [
  { root: "/sys/fs/cgroup", ...v2 },
  { root: "/sys/fs/cgroup/unified", ...v2 },
  { root: "/sys/fs/cgroup/freezer", ...v1 },
];

const timeoutMs = 30_000;

/** Resolves when every process is frozen. After a rejection, some may be. */
export async function freezeCgroup(path: string): Promise<void> {
  const freezer = freezerOf(path);
  if (freezer === undefined) return;
  const directory = join(freezer.root, path);
  writeFileSync(join(directory, freezer.control), freezer.frozen);
  const isFrozen = () => freezer.done.test(readFileSync(join(directory, freezer.state), "utf8"));
  if (!(await waitUntil(isFrozen, { timeoutMs, intervalMs: 10 })))
    throw new Error(`failed to freeze ${directory}: a process is blocked, possibly by a network file system`);
}

export function thawCgroup(path: string): void {
  const freezer = freezerOf(path);
  if (freezer !== undefined) writeFileSync(join(freezer.root, path, freezer.control), freezer.thawed);
}

/** Throws unless the kernel can freeze cgroups. */
export function requireFreezer(): void {
  if (!freezers.some(({ root }) => existsSync(join(root, "cgroup.procs"))))
    throw new Error(
      "pausing needs cgroup v2, or the freezer controller of cgroup v1 at /sys/fs/cgroup/freezer",
    );
}

function freezerOf(path: string): (typeof freezers)[number] | undefined {
  return freezers.find(({ root, control }) => existsSync(join(root, path, control)));
}
