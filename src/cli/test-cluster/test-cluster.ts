/** `trivet test-cluster`: runs a private cluster for one command, or until Ctrl-C. It runs on Node.js 22 or later. */
import { once } from "node:events";
import { constants } from "node:os";
import { errorMessage, hasCode } from "#lib/base/errors.ts";
import { startProcess } from "#lib/host/subprocess.ts";
import type { ChildProcess } from "#lib/host/subprocess.ts";
import { startClusterProcess } from "#test-cluster/cluster-process.ts";
import type { ClusterProcess } from "#test-cluster/cluster-process.ts";
import type { TestClusterOptions } from "#test-cluster/interface.d.ts";
import type { OwnerMessage } from "#test-cluster/messages.d.ts";
import type { CommandContext } from "../shared/context.ts";

/** The launcher sets these for Trivet's own processes. */
const launcherVariables = ["NODE_COMPILE_CACHE", "MALLOC_ARENA_MAX", "TRIVET_ROOT", "TRIVET_COMMAND"];

/** Returns the exit code. */
export async function testCluster(
  [program, ...args]: string[],
  options: TestClusterOptions,
  { progress, print }: Pick<CommandContext, "progress" | "print">,
): Promise<number> {
  const cluster = await startClusterProcess(options);
  try {
    const notice = "the test cluster is ready; its nodes are simulated, so no container runs";
    if (program !== undefined) {
      progress.line(notice);
      const warn = (): void => progress.line("the test cluster has exited unexpectedly");
      cluster.child.once("exit", warn);
      return await runCommand(cluster, program, args, (line) => progress.line(line)).finally(() =>
        cluster.child.off("exit", warn),
      );
    }
    const interruptions = ["SIGINT", "SIGTERM", "SIGHUP"].map((signal) => once(process, signal));
    progress.line(`${notice}; press Ctrl-C to stop it`);
    print(`KUBECONFIG=${cluster.kubeconfigPath}`);
    await Promise.race([...interruptions, once(cluster.child, "exit")]);
    if (cluster.child.exitCode !== null || cluster.child.signalCode !== null)
      throw new Error("the test cluster has exited unexpectedly");
    return 0;
  } finally {
    await cluster.stop();
  }
}

/** Returns the exit code, as a shell would report it. */
async function runCommand(
  cluster: ClusterProcess,
  program: string,
  args: string[],
  report: (line: string) => void,
): Promise<number> {
  const env: NodeJS.ProcessEnv = { ...process.env, KUBECONFIG: cluster.kubeconfigPath };
  if (env["TRIVET_ROOT"] !== undefined) for (const name of launcherVariables) delete env[name];
  // The terminal sends Ctrl-C to both processes. The command may still need the cluster to clean up.
  process.on("SIGINT", () => undefined);
  let command: ChildProcess | undefined;
  for (const signal of ["SIGTERM", "SIGHUP"] as const) process.on(signal, () => command?.kill(signal));
  const announce = (pid?: number): unknown =>
    cluster.child.send({ type: "command", pid } satisfies OwnerMessage, () => undefined);
  try {
    command = await startCommand(program, args, env);
    announce(command.pid);
    const [code, signal] = (await once(command, "exit")) as [number | null, NodeJS.Signals];
    return code ?? 128 + constants.signals[signal];
  } catch (cause) {
    const reason = hasCode(cause, "ENOENT") ? "command not found" : errorMessage(cause);
    report(`trivet: failed to run ${program}: ${reason}`);
    return hasCode(cause, "ENOENT") ? 127 : 126;
  } finally {
    announce();
  }
}

function startCommand(program: string, args: string[], env: NodeJS.ProcessEnv): Promise<ChildProcess> {
  if (process.platform !== "win32") return startProcess(program, args, { stdio: "inherit", env });
  // Only cmd.exe can run batch files, such as npm and npx.
  const quote = (word: string): string =>
    /^[\w./\\:=@-]+$/.test(word) ? word : `"${word.replaceAll('"', '""')}"`;
  return startProcess([program, ...args].map(quote).join(" "), [], { stdio: "inherit", env, shell: true });
}
