/**
 * Implements `trivet __complete`, which completion scripts call on each Tab. It never downloads a tool, and has a
 * timeout.
 */
import type { Command } from "commander";
import { executeSync } from "#lib/host/subprocess.ts";
import { tools } from "#release/tools/origins.ts";
import type { CommandContext } from "../shared/context.ts";
import { toolDataDir } from "../shared/flags.ts";
import { findCompletions, toCobraFormat } from "./candidates.ts";
import { writeOutput } from "../shared/terminal.ts";

const timeoutMs = 10_000;

export async function completeCommand(
  context: CommandContext,
  program: Command,
  words: string[],
): Promise<void> {
  const [first, ...rest] = words;
  const tool = tools.find((each) => each === first);
  if (tool !== undefined && rest.length > 0) {
    const path = (await import("#release/tools/locations.ts")).findTool(context.launcher, tool);
    const env = (await import("../tools/kubectl.ts")).toolEnvironment();
    if (path !== undefined)
      writeOutput(executeSync(path, ["__complete", ...rest], { baseEnv: env, timeoutMs }).stdout);
    return;
  }
  const completions = findCompletions(program, words);
  const current = rest.at(-1) ?? "-";
  if (
    (first === "enable" || first === "disable") &&
    !/^[-./~]/.test(current) &&
    !rest.at(-2)?.startsWith("-")
  )
    completions.words.push(...(await addonCompletions(first)).filter(([name]) => name.startsWith(current)));
  context.print(toCobraFormat({ ...completions, takesFiles: completions.takesFiles || first === "enable" }));
}

/** Returns the add-ons that can be enabled or disabled, or an empty list if the node is unreachable. */
async function addonCompletions(verb: "enable" | "disable"): Promise<[string, string][]> {
  const { listAddons } = await import("#ops/admin-client/addons.ts");
  const addons = await listAddons(toolDataDir(), timeoutMs).catch(() => []);
  return addons
    .filter(({ enabled }) => enabled === (verb === "disable"))
    .map((each) => [each.name, each.description]);
}
