/** What may be typed next, read from the commander program: no command or flag is listed a second time. */
import type { Argument, Command, Option } from "commander";

export interface Candidates {
  /** Each word with its description. */
  words: [string, string][];
  /** Whether the shell offers file names where no word fits. */
  takesFiles: boolean;
}

/** `typed`: the words after the program's name; the last is the one at the cursor, and may be empty. */
export function candidates(program: Command, typed: readonly string[]): Candidates {
  const current = typed.at(-1) ?? "";
  const { command, option, position } = walk(program, typed.slice(0, -1));
  const help = command.createHelp();
  const fitting = (words: [string, string][]): Candidates => ({
    words: words.filter(([word]) => word.startsWith(current)),
    takesFiles: false,
  });
  const [, flag, value = ""] = /^(--[^=]+)=(.*)/.exec(current) ?? [];
  if (option !== undefined) return valuesOf(option, current);
  if (flag !== undefined) return valuesOf(findOption(command, flag), value);
  if (current.startsWith("-"))
    return fitting(
      help.visibleOptions(command).map((each) => [each.long ?? each.short ?? "", each.description]),
    );
  const last = command.registeredArguments.at(-1);
  const values = valuesOf(
    command.registeredArguments[position] ?? (last?.variadic ? last : undefined),
    current,
  );
  const commands = position === 0 ? help.visibleCommands(command) : [];
  const { words } = fitting(commands.map((each) => [each.name(), each.summary() || each.description()]));
  return { ...values, words: [...words, ...values.words] };
}

/** As programs built on Cobra answer `__complete`, so that the answers of kubectl and Helm can be passed on. */
export function inCobraFormat({ words, takesFiles }: Candidates): string {
  const lines = words.map(([word, description]) => `${word}\t${description.split("\n")[0]}`.trimEnd());
  return [...lines, takesFiles ? ":0" : ":4"].join("\n");
}

/** `option` waits for its value; `position` counts the command's arguments. */
function walk(program: Command, words: readonly string[]) {
  let command = program;
  let option: Option | undefined;
  let position = 0;
  for (const word of words) {
    const inner = position === 0 ? command.commands.find((each) => each.name() === word) : undefined;
    if (option !== undefined) option = undefined;
    else if (word.startsWith("-")) option = [findOption(command, word)].find((each) => each?.required);
    else if (inner !== undefined) command = inner;
    else if (word !== "help") position++;
  }
  return { command, option, position };
}

function findOption(command: Command, flag: string): Option | undefined {
  return command.options.find(({ long, short }) => flag === long || flag === short);
}

function valuesOf(taker: Option | Argument | undefined, begun: string): Candidates {
  if (taker === undefined) return { words: [], takesFiles: false };
  return {
    words: (taker.argChoices ?? []).filter((each) => each.startsWith(begun)).map((each) => [each, ""]),
    takesFiles: /file|dir|path/i.test("flags" in taker ? taker.flags : taker.name()),
  };
}
