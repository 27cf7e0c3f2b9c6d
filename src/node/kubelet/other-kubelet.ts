/** Detects the kubelet of another distribution, which empties the pod directories that it does not know. */
import { basename } from "node:path";
import { findRootProcesses } from "#lib/host/process-identity.ts";
import { sharesNamespace } from "#lib/host/processes.ts";

/** MicroK8s and k3s embed the kubelet. k3s rewrites its command line to one string. */
const commands = /^(kubelet|kubelite|k3s (server|agent))( |$)/;

/** Returns its PID. A kubelet in a container, such as kind's, has its own directory and is ignored. */
export function findOtherKubelet(): number | undefined {
  return findRootProcesses((commandLine) => {
    const [program = "", verb = ""] = commandLine.join(" ").split(" ");
    return commands.test(`${basename(program)} ${verb}`);
  }).find((pid) => sharesNamespace(pid, "mnt"));
}
