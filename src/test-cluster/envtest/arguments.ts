/** Splits the command line of a Go program into flags. */

/** Accepts `--name=value`, `--name value`, and `--name` for true. envtest's templates also produce empty arguments. */
export function groupByName(args: readonly string[]): Map<string, string[]> {
  const groups = new Map<string, string[]>();
  const words = args.filter((each) => each !== "");
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const [, name, attached] = /^--?([^=-][^=]*)(?:=(.*))?$/s.exec(word) ?? [];
    if (name === undefined) throw new Error(`${JSON.stringify(word)} is not a flag`);
    const text = attached ?? (words[0]?.startsWith("-") === false ? words.shift()! : "true");
    groups.set(name, [...(groups.get(name) ?? []), text]);
  }
  return groups;
}
