/** Detects how this process is confined: by a container, a user namespace or missing capabilities. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { readKernelFile } from "./kernel-file.ts";

/** The bit numbers of capabilities(7). */
const capabilityBits = { CAP_NET_ADMIN: 12n, CAP_SYS_MODULE: 16n, CAP_SYS_ADMIN: 21n, CAP_SYS_RESOURCE: 24n };

export type Capability = keyof typeof capabilityBits;

export interface Confinement {
  /** The container manager, such as "docker", "podman" or "lxc". Undefined outside a container. */
  container: string | undefined;
  /** In a user namespace, capabilities do not apply to the machine's resources. */
  isInUserNamespace: boolean;
  has(capability: Capability): boolean;
}

export async function readConfinement(root = "/"): Promise<Confinement> {
  const read = (path: string): Promise<string> => readKernelFile(join(root, path));
  const effective = BigInt(`0x${/^CapEff:\s*([0-9a-f]+)/m.exec(await read("proc/self/status"))?.[1] ?? "0"}`);
  const uidMap = await read("proc/self/uid_map");
  // By systemd's convention, the manager names itself in the environment of PID 1. Docker does not follow it.
  const manager =
    (await read("run/systemd/container")).trim() ||
    /(?:^|\0)container=([\w-]+)/.exec(await read("proc/1/environ"))?.[1];
  return {
    // systemd also counts WSL, which has a kernel of its own.
    container: existsSync(join(root, ".dockerenv")) ? "docker" : manager === "wsl" ? undefined : manager,
    isInUserNamespace: uidMap !== "" && !/^\s*0\s+0\s+4294967295\s*$/.test(uidMap),
    has: (capability) => ((effective >> capabilityBits[capability]) & 1n) === 1n,
  };
}
