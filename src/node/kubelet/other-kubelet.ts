/** Detects the kubelet of another distribution, which empties the pod directories that it does not know. */
import { readdirSync } from "node:fs";
import { basename } from "node:path";
import { commandLineOf, sharesNamespace } from "#lib/host/processes.ts";

/** MicroK8s and k3s embed the kubelet. k3s rewrites its command line to one string. */
const commands = /^(kubelet|kubelite|k3s (server|agent))( |$)/;

/** Returns its PID. A kubelet in a container, such as kind's, has its own directory and is ignored. */
export function findOtherKubelet(): number | undefined {
  return readdirSync("/proc")
    .map(Number)
    .filter(Number.isInteger)
    .find((pid) => {
      const [program = "", verb = ""] = commandLineOf(pid).join(" ").split(" ");
      return commands.test(`${basename(program)} ${verb}`) && sharesNamespace(pid, "mnt");
    });
}
