/** Adjusts the host for pods each time the node starts. No change outlasts a reboot. */
import { existsSync } from "node:fs";
import { mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Logger } from "#lib/base/ports.ts";
import { run } from "#lib/host/subprocess.ts";

/** The limits are per user, so all shims and all pods that run as root share the default of 128 instances. */
const inotifyMinimums = { max_user_instances: 1024, max_user_watches: 1_048_576 };

const networkManagerDropIn = "/run/NetworkManager/conf.d/trivet.conf";
/** Unlike the `unmanaged-devices` list, a section neither replaces the administrator's setting nor is replaced by it. */
const unmanagedDevices = "[device-trivet]\nmatch-device=interface-name:trivet*\nmanaged=0\n";

/** Failures are only logged, because the node works without these settings. */
export async function applyHostSettings(logger: Logger): Promise<void> {
  await raiseInotifyLimits().catch((error: unknown) =>
    logger.warn("failed to raise the fs.inotify sysctls; in a container, raise them on its host", {
      ...inotifyMinimums,
      error: String(error),
    }),
  );
  await addNetworkManagerDropIn().catch((error: unknown) =>
    logger.warn("failed to exclude Trivet's interfaces from NetworkManager", { error: String(error) }),
  );
}

/** The inotify limits stay, because other programs may rely on them by now. */
export async function removeHostSettings(): Promise<void> {
  if (!existsSync(networkManagerDropIn)) return;
  await rm(networkManagerDropIn);
  await reloadNetworkManager();
}

export async function raiseInotifyLimits(directory = "/proc/sys/fs/inotify"): Promise<void> {
  for (const [name, minimum] of Object.entries(inotifyMinimums)) {
    const path = join(directory, name);
    if (Number(await readFile(path, "utf8")) < minimum) await writeFile(path, String(minimum));
  }
}

/** NetworkManager otherwise adopts Trivet's interfaces, and removes their addresses when networking is switched off. */
async function addNetworkManagerDropIn(): Promise<void> {
  if (!existsSync("/run/NetworkManager/devices") || existsSync(networkManagerDropIn)) return;
  await mkdir(dirname(networkManagerDropIn), { recursive: true });
  await writeFile(networkManagerDropIn, unmanagedDevices);
  await reloadNetworkManager();
}

async function reloadNetworkManager(): Promise<void> {
  await run("nmcli", ["general", "reload", "conf"], { timeoutMs: 10_000 });
}
