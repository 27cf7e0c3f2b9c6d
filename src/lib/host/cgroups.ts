/** Checks that the kernel provides the cgroup controllers that pods require. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

export const podControllers = ["cpu", "memory", "pids"];

/** Returns the result of `missingControllers` as one message. */
export function cgroupProblem(root = "/"): string | undefined {
  const missing = missingControllers(root);
  return missing && `${missing.cause}. ${missing.nextStep}`;
}

/**
 * Returns the reason that no pod can run on this host and how to fix it, or undefined if the controllers are present.
 */
export function missingControllers(root = "/"): { cause: string; nextStep: string } | undefined {
  const tree = join(root, "sys/fs/cgroup");
  const list = join(tree, "cgroup.controllers");
  const enabled = existsSync(list) ? readFileSync(list, "utf8").split(/\s/) : undefined;
  // On cgroup v1, only a PID limit needs the pids controller.
  const missing = podControllers.filter((name) =>
    enabled ? !enabled.includes(name) : name !== "pids" && !existsSync(join(tree, name)),
  );
  if (missing.length === 0) return undefined;
  if (missing.length > 1 || missing[0] !== "memory")
    return {
      cause: `no pod can run, because /sys/fs/cgroup is missing these cgroup controllers: ${missing.join(", ")}`,
      nextStep:
        "Remove cgroup_disable from the kernel command line and reboot; in a container, delegate the controllers to it",
    };
  const isOldLayout =
    existsSync(join(root, "boot/cmdline.txt")) && !existsSync(join(root, "boot/firmware/cmdline.txt"));
  return {
    cause: "no pod can run, because the memory cgroup is disabled",
    nextStep:
      `On a Raspberry Pi, append "cgroup_enable=memory" to the single line of /boot/${isOldLayout ? "" : "firmware/"}cmdline.txt ` +
      'and reboot; elsewhere, remove "cgroup_disable=memory" from the kernel command line',
  };
}
