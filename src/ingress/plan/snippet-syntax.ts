/**
 * Parses the nginx directives in an Ingress annotation such as `configuration-snippet`, for `snippets.ts` to translate.
 * The text itself never reaches nginx.
 */

export interface Directive {
  name: string;
  args: string[];
  block?: Directive[];
}

/** The message continues a sentence that starts with the annotation's name. */
export class SnippetError extends Error {}

const directivesMax = 500;
const depthMax = 4;

/** As in nginx, "#", "}" and quotes are special only at the start of a word. */
const tokens =
  /\s+|#[^\n]*|([;{}])|"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|(?!["'])((?:\\.|\$\{|[^\s;{\\])+)|(.)/gs;

export function parseSnippet(text: string): Directive[] {
  const openBlocks: Directive[][] = [[]];
  let words: string[] = [];
  let count = 0;
  for (const [, delimiter, double, single, bare, stray] of text.matchAll(tokens)) {
    if (stray !== undefined) throw malformed();
    const word = double ?? single ?? bare;
    if (word !== undefined)
      words.push(word.replaceAll(/\\(["'\\nrt])/g, (_, each: string) => unescaped(each)));
    if (delimiter === undefined) continue;
    const [name, ...args] = words;
    words = [];
    if (delimiter === "}" && name === undefined && openBlocks.length > 1) {
      openBlocks.pop();
      continue;
    }
    if (delimiter === "}" || name === undefined) throw malformed();
    if (name.endsWith("_by_lua_block")) throw unsupported(name);
    const block = delimiter === "{" ? [] : undefined;
    openBlocks.at(-1)!.push({ name, args, ...(block && { block }) });
    if (block) openBlocks.push(block);
    if (++count > directivesMax || openBlocks.length > depthMax)
      throw new SnippetError(`has more than ${directivesMax} directives, or is nested too deeply`);
  }
  if (words.length > 0 || openBlocks.length > 1) throw malformed();
  return openBlocks[0]!;
}

export function unsupported(name: string): SnippetError {
  return new SnippetError(`uses ${JSON.stringify(name.slice(0, 60))} in a way that is not implemented`);
}

function malformed(): SnippetError {
  return new SnippetError("is not valid nginx configuration");
}

function unescaped(letter: string): string {
  return { n: "\n", r: "\r", t: "\t" }[letter] ?? letter;
}
