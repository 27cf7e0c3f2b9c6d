/** Implements `microk8s kubectl`, `helm` and `config`, for root and for the members of the `microk8s` group. */
import { execute } from "#lib/host/subprocess.ts";
import type { Tool } from "#release/tools/origins.ts";
import { provideTool } from "#release/tools/provide.ts";
import { workloadCommandOf } from "#migration/microk8s/addon-workloads.ts";
import { refreshMemberKubeconfig, sudoArguments } from "#migration/microk8s/group.ts";
import type { CommandContext } from "../shared/context.ts";
import { toolDataDir } from "../shared/flags.ts";
import { runInForeground } from "../shared/foreground.ts";
import { withLoopback } from "#kube/client/kubeconfig-text.ts";
import { requireKubeconfig } from "../tools/kubectl.ts";

/** Returns the exit code. */
export function repeatAsRoot(dataDir: string, args: string[]): Promise<number> {
  return runInForeground("sudo", sudoArguments(dataDir, args));
}

/** As in MicroK8s, the user's KUBECONFIG is ignored, so that the command never reaches another cluster. */
export async function clientCommand(context: CommandContext, tool: Tool, args: string[]): Promise<void> {
  const dataDir = toolDataDir();
  const kubeconfig =
    process.getuid?.() === 0 ? await requireKubeconfig(dataDir) : await refreshMemberKubeconfig(dataDir);
  const env = { ...process.env, KUBECONFIG: kubeconfig };
  const program = await provideTool(context, tool);
  const command = tool === "kubectl" ? workloadCommandOf(args) : undefined;
  if (command !== undefined) {
    const [workload, status] = await Promise.all([
      execute(program, ["get", "--ignore-not-found", ...command.object], { env }),
      execute(context.launcher, ["microk8s", "status", "--addon", command.addon]),
    ]);
    if (workload.exitCode === 0 && workload.stdout === "" && status.stdout === "enabled\n")
      return command.isChange
        ? context.progress.line(
            `warning: nothing was changed, because ${command.addon} is part of Trivet and has no pods: see "MicroK8s commands" in the manual`,
          )
        : context.print(`${command.addon} is enabled; it is part of Trivet, and has no pods to wait for`);
  }
  process.exitCode = await runInForeground(program, args, env);
}

export async function configCommand(
  context: CommandContext,
  flags: { dataDir: string; useLoopback?: boolean },
): Promise<void> {
  const text = await (await import("#migration/microk8s/kubeconfig.ts")).microk8sKubeconfig(flags.dataDir);
  context.print(flags.useLoopback ? withLoopback(text) : text);
}
