/**
 * Checks the trivet commands in a snippet against the command tree. Commander's own parser is too strict for this:
 * pages omit required arguments, and use placeholders as values.
 */
import type { Command } from "commander";

/** Commands whose arguments belong to another program. */
const passThroughCommands = new Set(["kubectl", "helm", "ctr", "exec"]);
/** Words that can precede a command's name: a prompt, a wrapper, a YAML key or a variable assignment. */
const commandPrefix = /^(\$|--?|-E|sudo|env|exec|time|watch|if|do|then|until|command:|shell:|\w+=.*)$/;
const placeholder = /^([A-Z$<"'…]|\.\.\.)/;

export function commandErrors(program: Command, snippet: string): string[] {
  return simpleCommands(snippet).flatMap((words) =>
    words.flatMap((_, index) => {
      if (!isInvocation(words, index)) return [];
      const error = usageError(program, words.slice(index + 1));
      return error === undefined ? [] : [`${error} in "${words.slice(index).join(" ")}"`];
    }),
  );
}

/** Splits shell text into commands and words, without comments, redirections and the brackets of optional parts. */
function simpleCommands(text: string): string[][] {
  const commands: string[][] = [[]];
  const tokens = text.replaceAll("\\\n", " ").matchAll(/#.*|\d?>|<\s|[\n|;&()]|(?:".*?"|'.*?'|[^\s|;&()])+/g);
  for (const [token] of tokens)
    if (/^(\d?>|<\s|[#\n|;&()])/.test(token)) commands.push([]);
    else commands.at(-1)!.push(token.replaceAll(/^\[|\]$/g, ""));
  return commands;
}

function isInvocation(words: readonly string[], index: number): boolean {
  if (!/^(\S*\/)?trivet$/.test(words[index]!)) return false;
  return index === 0 || commandPrefix.test(words[index - 1]!) || words[index - 2] === "ssh";
}

function usageError(command: Command, words: readonly string[], position = 0): string | undefined {
  const [word, ...rest] = words;
  if (word === undefined || ["--", "-h", "--help"].includes(word)) return undefined;
  if (passThroughCommands.has(command.name())) return undefined;

  if (/^--?[a-z]/i.test(word)) {
    const [flag, value] = word.split("=");
    const option = optionsOf(command).find(({ long, short }) => flag === long || flag === short);
    if (option === undefined) return `unknown flag ${flag}`;
    const takesValue = option.required || (option.optional && !rest[0]?.startsWith("-"));
    return usageError(command, takesValue && value === undefined ? rest.slice(1) : rest, position);
  }

  if (word === "help") return usageError(command, rest);
  const subcommand = command.commands.find((each) => [each.name(), ...each.aliases()].includes(word));
  if (subcommand) return usageError(subcommand, rest);

  const argument = command.registeredArguments.find((each, index) => index === position || each.variadic);
  const isAccepted = argument !== undefined && (argument.argChoices?.includes(word) ?? true);
  if (!isAccepted && !placeholder.test(word)) return `unknown command or argument ${word}`;
  // A placeholder for a subcommand leaves its flags unknown.
  return !isAccepted && command.commands.length > 0 ? undefined : usageError(command, rest, position + 1);
}

/** Includes the options of the parents and of the default subcommand, for which Commander has no getter. */
function optionsOf(command: Command): Command["options"] {
  const fallback = command.commands.find(
    (each) => each.name() === Reflect.get(command, "_defaultCommandName"),
  );
  return [command, command.parent, fallback].flatMap((each) => each?.options ?? []);
}
