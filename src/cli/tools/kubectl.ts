/**
 * `trivet kubectl` and `trivet helm` run those tools with this node's kubeconfig. `trivet config` prints the
 * kubeconfig.
 */
import { accessSync, constants, existsSync, readFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { currentTrivetCluster, withLoopback } from "#kube/client/kubeconfig-text.ts";
import { defaultDataDir, kubeconfigPath } from "#lib/host/paths.ts";
import type { Tool } from "#release/tools/origins.ts";
import { provideTool } from "#release/tools/provide.ts";
import type { CommandContext } from "../shared/context.ts";
import { toolDataDir } from "../shared/flags.ts";
import { runInForeground } from "../shared/foreground.ts";
import type { FallbackKubeconfig } from "#ops/admin-client/fallback-server.ts";

/** Matches the subcommands that work without a cluster. */
const offlineSubcommands: Record<Tool, RegExp> = {
  kubectl: /^(completion|help|kustomize|options|plugin|version)$/,
  helm: /^(?!(get|history|install|list|ls|rollback|status|test|uninstall|upgrade)$)/,
};

/** Runs the tool with this node's kubeconfig, and adopts its exit code. */
export async function toolCommand(context: CommandContext, tool: Tool, args: string[]): Promise<void> {
  const needsKubeconfig =
    !offlineSubcommands[tool].test(args[0] ?? "help") &&
    !args.some((each) => /^(-h|--help|--kubeconfig|--server|--dry-run=client)(=|$)/.test(each));
  if (process.getuid?.() !== 0 && !process.env["KUBECONFIG"]) await useMemberKubeconfig(needsKubeconfig);
  if (needsKubeconfig && findKubeconfig() === undefined) await requireKubeconfig(toolDataDir());
  const program = await provideTool(context, tool);
  using fallback =
    needsKubeconfig && !args.some(selectsServer) ? await fallbackFor(findKubeconfig()) : undefined;
  const env = { ...toolEnvironment(), ...(fallback && { KUBECONFIG: fallback.kubeconfig }) };
  process.exitCode = await runInForeground(program, args, env);
}

/** A user outside the `trivet` group, or on a worker, may still have a kubeconfig of their own. */
async function useMemberKubeconfig(isNeeded: boolean): Promise<void> {
  const { isDenied, memberKubeconfig } = await import("../group/member.ts");
  try {
    if (isDenied(toolDataDir()))
      process.env["KUBECONFIG"] = await memberKubeconfig(toolDataDir(), readIfAllowed);
  } catch (error) {
    if (isNeeded && findKubeconfig() === undefined) throw error;
  }
}

function selectsServer(word: string, index: number): boolean {
  return (index === 0 && word === "config") || /^(-s|--cluster|--(kube-)?context)(=|$)/.test(word);
}

/**
 * Finds another API server if the current one is down. Returns early for a single-node kubeconfig, to avoid loading
 * the fallback module.
 */
async function fallbackFor(path = ""): Promise<FallbackKubeconfig | undefined> {
  if (!/name: trivet-[\w-]+\./.test(readIfAllowed(path) ?? "")) return undefined;
  return (await import("#ops/admin-client/fallback-server.ts")).findFallbackKubeconfig(path);
}

/** Always sets KUBECONFIG. Otherwise the tool would use ~/.kube/config, which may belong to another cluster. */
export function toolEnvironment(): NodeJS.ProcessEnv {
  return { ...process.env, KUBECONFIG: findKubeconfig() ?? "/dev/null" };
}

export async function configCommand(
  context: CommandContext,
  flags: { dataDir: string; useLoopback?: boolean },
): Promise<void> {
  const path = await requireKubeconfig(flags.dataDir);
  const { invokingMember, memberKubeconfigText } = await import("#ops/admin-client/member-credentials.ts");
  const member = invokingMember();
  const text = (
    member ? await memberKubeconfigText(flags.dataDir, member) : readFileSync(path, "utf8")
  ).trimEnd();
  context.print(flags.useLoopback ? withLoopback(text) : text);
}

export async function requireKubeconfig(dataDir: string): Promise<string> {
  const path = kubeconfigPath(dataDir);
  if (!existsSync(path))
    throw (await import("#ops/admin-client/local-access.ts")).missingKubeconfigError(dataDir);
  accessSync(path, constants.R_OK);
  return path;
}

/** Returns the node's kubeconfig if it is readable. Falls back to $KUBECONFIG, and then to the user's copy. */
function findKubeconfig(): string | undefined {
  const original = kubeconfigPath(toolDataDir());
  if (readIfAllowed(original) !== undefined) return original;
  // A mistyped data directory must not select another cluster.
  if (toolDataDir() !== defaultDataDir && !existsSync(toolDataDir())) return undefined;
  const copies = ["config", "trivet.config", "trivet-group.config"].map((name) =>
    join(homedir(), ".kube", name),
  );
  // Check the context name, because kubectl drops the header comment when it rewrites the file.
  const hasTrivetContext = (path: string) => currentTrivetCluster(readIfAllowed(path) ?? "") !== undefined;
  return process.env["KUBECONFIG"] || copies.find(hasTrivetContext);
}

function readIfAllowed(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return undefined;
  }
}

export async function fetchToolCommand(context: CommandContext, tool: Tool): Promise<void> {
  // Exit by signal, because a hanging DNS lookup would block a normal exit.
  process.once("disconnect", () => process.kill(process.pid));
  process.channel?.unref();
  context.print(await provideTool(context, tool, (event) => process.send?.(event)));
}
