/**
 * While no kubelet runs, nothing revokes a container's access to an unplugged device, whose number the next device may
 * get. A guard is a shell that outlives the kubelet, and kills the container in that case. It sleeps until then.
 */
import { readIfExists, writeFileAtomic } from "#lib/host/files.ts";
import type { PinnedFile } from "#lib/host/pinned.ts";
import { startProcess } from "#lib/host/subprocess.ts";

/**
 * The descriptors from 3 on refer to the nodes in the arguments. The script uses only builtins, and polls faster than
 * USB can enumerate a device, which takes at least 100 ms.
 */
const script = `
processes=$1 session_file=$2 session=$3
shift 3
read -r _
exec {never}<> <(:)
while read -r _ <"$processes"; do
  read -r latest <"$session_file"
  ((latest > session)) && exit
  fd=3
  for node; do [[ $node -ef /proc/self/fd/$((fd++)) ]] || kill -KILL $(<"$processes"); done
  read -rt 0.05 -u "$never"
done`;

export interface Guard {
  /** Makes the guard take over. It also does so if this process exits. */
  activate(): void;
  dismiss(): void;
}

export class Guards {
  readonly #sessionFile: string;
  /** Is higher than the session of every earlier kubelet that has dismissed its predecessors' guards. */
  readonly #session: number;
  #hasTakenOver = false;

  constructor(sessionFile: string, nowMs: number) {
    this.#sessionFile = sessionFile;
    this.#session = Math.max(Math.floor(nowMs), (Number(readIfExists(sessionFile)) || 0) + 1);
  }

  /** `processList` is the container's cgroup.procs. `nodes` has the host's device nodes by path. */
  async start(processList: string, nodes: ReadonlyMap<string, PinnedFile>): Promise<Guard> {
    const args = [processList, this.#sessionFile, String(this.#session), ...nodes.keys()];
    const child = await startProcess("bash", ["--norc", "-c", script, "trivet-device-guard", ...args], {
      cwd: "/",
      env: { PATH: process.env["PATH"] },
      detached: true,
      stdio: ["pipe", "ignore", "ignore", ...nodes.values().map(({ fd }) => fd)],
    });
    child.unref();
    return { activate: () => void child.stdin?.destroy(), dismiss: () => void child.kill("SIGKILL") };
  }

  /** Dismisses the guards of earlier kubelets. Call it once every container has a new one. */
  async takeOver(): Promise<void> {
    if (!this.#hasTakenOver) await writeFileAtomic(this.#sessionFile, `${this.#session}\n`);
    this.#hasTakenOver = true;
  }
}
