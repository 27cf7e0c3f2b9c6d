/** Finds the programs that source code runs. It sees the names that are written out, not those computed at run time. */
import { basename } from "node:path";
import { parseSync, Visitor } from "oxc-parser";
import type { Node } from "oxc-parser";

/** Functions whose first argument is a program. */
const takesProgram =
  /^(run|subprocess\.run|runSync|runTool|hostRunner|execute|executeSync|feedProcess|streamOutput|startProcess|runDetached|findExecutable)$/;
/** Functions and variables that take a whole command line as an array. */
const takesArgv =
  /^(tools\.run|hostTools\.run|fileSystems\.run|runOn|commandOn|argv|command)$|\.tools\.run$|^this\.(run|#enter)$/;
const shellBuiltins = new Set(
  `break case cd command continue done echo esac eval exec exit export fi for kill local printf pwd read return set shift
  test trap ulimit umask unset wait`.split(/\s+/),
);

export function programsInModule(source: string): string[] {
  const constants = new Map<string, Node>();
  const containerCommands = new Set<Node>();
  const programs: (Node | null | undefined)[] = [];
  const scripts: (Node | null | undefined)[] = [];
  const textOf = (node: Node | null | undefined): string[] => {
    if (node?.type === "Literal") return typeof node.value === "string" ? [node.value] : [];
    if (node?.type === "TemplateLiteral") return [node.quasis.map(({ value }) => value.cooked).join("$_")];
    return node?.type === "Identifier" ? textOf(constants.get(node.name)) : [];
  };
  const addArgv = (node: Node | undefined): void => {
    if (node?.type === "ArrayExpression") programs.push(node.elements[0]);
    else if (node?.type === "ConditionalExpression") [node.consequent, node.alternate].forEach(addArgv);
  };
  new Visitor({
    VariableDeclarator({ id, init }) {
      if (id.type !== "Identifier" || !init) return;
      if (init.type !== "Identifier") constants.set(id.name, init);
      if (takesArgv.test(id.name)) addArgv(init);
    },
    CallExpression({ callee, arguments: args }) {
      const name = source.slice(callee.start, callee.end);
      // Unrelated functions are also named `run`, but take no list of arguments.
      if (takesProgram.test(name) && (name !== "run" || args.length > 1)) programs.push(args[0]);
      if (takesArgv.test(name)) addArgv(args.find(({ type }) => type === "ArrayExpression"));
    },
    Property({ key, value }) {
      if (key.type === "Identifier" && key.name === "command") containerCommands.add(value);
    },
    ArrayExpression(array) {
      if (containerCommands.has(array)) return;
      const { elements } = array;
      const flag = elements.findIndex((each) => /^-e?c$/.test(textOf(each)[0] ?? ""));
      const before = textOf(elements[flag - 1])[0];
      if (flag < 0 || (before !== undefined && !before.endsWith("sh"))) return;
      // Several functions of a module may each have a constant named `script`.
      const script = elements[flag + 1];
      scripts.push((script?.type === "Identifier" && constants.get(script.name)) || script);
    },
  }).visit(parseSync("source.ts", source).program);
  const named = programs.flatMap(textOf).filter((name) => /^[a-z/][\w./-]*$/.test(name));
  return [...named.map((path) => basename(path)), ...scripts.flatMap(textOf).flatMap(programsInScript)];
}

/** Returns the words in command position, without builtins and the script's own functions. */
export function programsInScript(script: string): string[] {
  const code = script
    .replaceAll(/\$\(\(.*\)\)|\$\{[^}]*\}/g, "$$_")
    // Of comments, quotations and escapes, only the first word of a command substitution remains.
    .replaceAll(/(?<!\S)#.*|\\[^]|'[^']*'|"(?:\$\([^()]*\)|\\.|[^"\\])*"/g, (text) =>
      text.startsWith('"')
        ? `_${
            text
              .match(/\$\([\w.-]+/g)
              ?.map((start) => `${start})`)
              .join("") ?? ""
          }`
        : "_",
    )
    // The patterns of a `case`.
    .replaceAll(/(\bcase .+? in\b|;;)[^()]*\)/g, ";")
    .replaceAll(/(?<![\w-])(if|then|elif|else|while|until|do|exec)(?=\s)/g, ";");
  return [...code.matchAll(/(?<=^|[;&|({!])\s*(?:\w+=[^\s(;]* +)*([a-z][\w.-]*)(?=[\s;)]|$)/gm)]
    .map(([, name = ""]) => name)
    .filter((name) => !shellBuiltins.has(name) && !script.includes(`${name}()`));
}
