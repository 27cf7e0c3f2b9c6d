/** A recursive-descent parser for CEL (cel-spec, doc/langdef.md). It stops at the first syntax error. */
import type { Environment } from "./environment.ts";
import { LimitExceeded, noLocation } from "./problems.ts";
import type { Problem } from "./problems.ts";
import { call, childrenOf, dottedName, literal } from "./syntax-tree.ts";
import type { Call, Element, Node } from "./syntax-tree.ts";
import { InvalidSyntax, TokenCursor } from "./token-cursor.ts";
import { eof, literalValue, tokenize } from "./tokens.ts";
import { lengthOf } from "./values.ts";

export const reservedWords: ReadonlySet<string> = new Set(
  "true false null in as break const continue else for function if import let loop package namespace return var void while".split(
    " ",
  ),
);

const maxLength = 100_000;
const maxDepth = 250;
/** Some macros duplicate an argument, so a short expression can expand to an exponentially large tree. */
const maxNodes = 500_000;

const identifier = "IDENTIFIER";
const fieldNames = [identifier, "ESC_IDENTIFIER"];
const signed = ["NUM_FLOAT", "NUM_INT"];
const keywords = ["true", "false", "null"];
const literals = [...signed, ...keywords, "NUM_UINT", "STRING", "BYTES"];
const primaryStarts = ["[", "{", "(", ".", "-", identifier, ...literals];
const starts = [...primaryStarts, "!"];
const elementStarts = [...starts, "?"];
/** Binary operators, from the lowest precedence to the highest. */
const precedence = [["||"], ["&&"], ["==", "!=", "<", "<=", ">", ">=", "in"], ["+", "-"], ["*", "/", "%"]];
const operators = precedence.flat();

/**
 * The tree is meaningless if there are problems. `isLenient` accepts syntax that stored rules may have: a
 * conditional in the middle of another, a comma after the last argument, `0X`, ints beyond 64 bits and longer sums.
 */
export function parse(
  text: string,
  environment: Environment,
  isLenient = false,
): { root: Node; problems: Problem[] } {
  const problems: Problem[] = [];
  try {
    const length = lengthOf(text);
    if (length > maxLength)
      throw new LimitExceeded(
        `expression code point size exceeds limit: size: ${length}, limit ${maxLength}`,
      );
    const root = new Parser(text, environment, problems, isLenient).parse();
    checkTreeLimits(root, isLenient ? 4 * maxDepth : maxDepth, { nodes: 0 });
    return { root, problems };
  } catch (error) {
    if (!(error instanceof LimitExceeded || error instanceof InvalidSyntax)) throw error;
    const at = error instanceof InvalidSyntax ? error.at : noLocation;
    return { root: literal(noLocation, null), problems: [...problems, { at, message: error.message }] };
  }
}

/** Limits the depth and size of the tree, because all later phases walk it recursively. */
function checkTreeLimits(node: Node, depthLeft: number, seen: { nodes: number }): void {
  if (depthLeft < 0 || ++seen.nodes > maxNodes) throw new LimitExceeded("max recursion depth exceeded");
  for (const child of childrenOf(node)) checkTreeLimits(child, depthLeft - 1, seen);
}

class Parser {
  readonly #tokens: TokenCursor;
  readonly #environment: Environment;
  readonly #problems: Problem[];
  readonly #isLenient: boolean;
  #depth = 0;
  /** The tokens that may end the construct that is being read. Only the wording of errors depends on them. */
  #ends: readonly string[] = [];

  constructor(text: string, environment: Environment, problems: Problem[], isLenient: boolean) {
    this.#tokens = new TokenCursor(tokenize(text, problems, isLenient));
    this.#isLenient = isLenient;
    this.#environment = environment;
    this.#problems = problems;
  }

  parse(): Node {
    const root = this.#expression(eof);
    this.#tokens.expect(eof);
    return root;
  }

  /** `ends` are the tokens that may follow the expression. */
  #expression(...ends: string[]): Node {
    if (++this.#depth > maxDepth) throw new LimitExceeded(`expression recursion limit exceeded: ${maxDepth}`);
    let node = this.#operation(["?", ...ends]);
    if (this.#tokens.isAt(["?"])) {
      const { at } = this.#tokens.take();
      const ifTrue = this.#isLenient ? this.#expression(":") : this.#operation([":"]);
      this.#tokens.expect(":", starts);
      node = call(at, "_?_:_", node, ifTrue, this.#expression(...ends));
    }
    this.#depth -= 1;
    return node;
  }

  /** Parses an expression that is not a conditional. */
  #operation(ends: readonly string[]): Node {
    const outer = this.#ends;
    this.#ends = ends;
    const node = this.#binary(0);
    this.#ends = outer;
    return node;
  }

  /** Takes the bracket that ends an operand. */
  #close(bracket: string): void {
    if (!this.#tokens.takeIf(bracket)) this.#tokens.expect(bracket, [".", "[", ...operators, ...this.#ends]);
  }

  #binary(level: number): Node {
    const symbols = precedence[level];
    if (symbols === undefined) return this.#unary();
    let left = this.#binary(level + 1);
    for (let isFirst = true; this.#tokens.isAt(symbols); isFirst = false) {
      const { at, text } = this.#tokens.take();
      const right = this.#binary(level + 1);
      // A chain of && or || becomes a single call, so the depth limit does not restrict its length.
      if (symbols.length === 1 && !isFirst) (left as Call).args.push(right);
      else left = call(at, text === "in" ? "@in" : `_${text}_`, left, right);
    }
    return left;
  }

  #unary(): Node {
    const tokens = this.#tokens;
    tokens.require(starts);
    const { kind, at } = tokens.peek();
    if (kind !== "!" && (kind !== "-" || tokens.isAt(signed, 1))) return this.#member();
    if (kind === "-") tokens.requireSecond(primaryStarts);
    let isOdd = false;
    while (tokens.takeIf(kind)) {
      isOdd = !isOdd;
      tokens.require(kind === "!" ? starts : primaryStarts, true);
    }
    const operand = this.#member();
    return isOdd ? call(at, `${kind}_`, operand) : operand;
  }

  #member(): Node {
    let node = this.#primary();
    for (let length = 0; this.#tokens.isAt([".", "["]); length++) {
      if (length > maxDepth) throw new LimitExceeded("max recursion depth exceeded");
      node = this.#tokens.isAt(["."]) ? this.#select(node) : this.#index(node);
    }
    return node;
  }

  #select(operand: Node): Node {
    const tokens = this.#tokens;
    tokens.requireSecond([...fieldNames, "?", ...keywords]);
    const { at } = tokens.take();
    const mode = tokens.takeIf("?") ? "optional" : "value";
    if (mode === "value" && tokens.isAt(keywords)) tokens.require([identifier]);
    const field = this.#fieldName();
    if (mode === "value" && tokens.isAt(["("])) return this.#call(field, operand);
    const node: Node = { kind: "select", at, operand, field, mode };
    const name = dottedName(node)?.replace(/^\./, "");
    return name !== undefined && this.#environment.declares(name) ? { kind: "name", at, name } : node;
  }

  /** The grammar allows names in backquotes, but Kubernetes does not enable them. */
  #fieldName(): string {
    const tokens = this.#tokens;
    tokens.require(fieldNames);
    const { kind, text, at } = tokens.take();
    if (kind !== identifier) this.#report({ at, message: "unsupported syntax: '`'" });
    return text;
  }

  #index(operand: Node): Node {
    const { at } = this.#tokens.take();
    const { value, isOptional } = this.#element("]");
    this.#close("]");
    return call(at, isOptional ? "_[?_]" : "_[_]", operand, value);
  }

  #primary(): Node {
    const tokens = this.#tokens;
    const { at } = tokens.peek();
    if (tokens.isAt([".", identifier])) return this.#named();
    if (tokens.takeIf("["))
      return {
        kind: "list",
        at,
        elements: this.#sequence(elementStarts, "]", () => this.#element(",", "]")),
      };
    if (tokens.takeIf("{"))
      return { kind: "map", at, elements: this.#sequence(elementStarts, "}", () => this.#entry()) };
    if (!tokens.takeIf("(")) return this.#literal();
    const inner = this.#expression(")");
    this.#close(")");
    return inner;
  }

  #literal(): Node {
    const tokens = this.#tokens;
    const { at, kind } = tokens.peek();
    if (kind === "-") tokens.requireSecond(signed);
    const isNegative = tokens.takeIf("-");
    const read = literalValue(tokens.take(), isNegative, this.#isLenient);
    return "value" in read ? literal(at, read.value) : this.#report({ at, message: read.problem });
  }

  /** Parses a variable, call or message. A leading dot selects the root scope, which is the only scope. */
  #named(): Node {
    const tokens = this.#tokens;
    const start = tokens.peek().at;
    if (tokens.isAt(["."])) tokens.requireSecond([identifier]);
    const dot = tokens.takeIf(".") ? "." : "";
    let length = 1;
    while (tokens.isAt(["."], length) && tokens.isAt([identifier], length + 1)) length += 2;
    if (tokens.isAt(["{"], length))
      return this.#message(Array.from({ length }, () => tokens.take().text).join(""));
    const { at, text: name } = tokens.take();
    const rejected =
      reservedWords.has(name) && this.#report({ at: start, message: `reserved identifier: ${name}` });
    const resolvedName =
      this.#environment.declares(name) || this.#environment.isCallable(name) ? name : dot + name;
    const node: Node = tokens.isAt(["("])
      ? this.#call(resolvedName)
      : { kind: "name", at, name: resolvedName };
    return rejected || node;
  }

  #call(name: string, target?: Node): Node {
    const tokens = this.#tokens;
    const { at } = tokens.take();
    const args: Node[] = [];
    tokens.require([...starts, ")"]);
    if (tokens.isAt(starts))
      do args.push(this.#expression(",", ")"));
      while (tokens.takeIf(",") && !(this.#isLenient && tokens.isAt([")"])));
    this.#close(")");
    let node = call(at, name, ...args);
    if (target !== undefined) {
      const qualified = `${dottedName(target)}.${name}`;
      node = this.#environment.isCallable(qualified)
        ? { ...node, name: qualified }
        : { ...node, isMember: true, args: [target, ...args] };
    }
    const expanded = this.#environment.macroFor(node)?.(node) ?? node;
    if ("message" in expanded) return this.#report(expanded);
    const shadowing = expanded.kind === "loop" ? args[expanded.variables.indexOf("__result__")] : undefined;
    return shadowing === undefined || this.#isLenient
      ? expanded
      : this.#report({ at: shadowing.at, message: "iteration variable overwrites accumulator variable" });
  }

  #message(name: string): Node {
    const tokens = this.#tokens;
    const { at } = tokens.take();
    const elements = this.#sequence(["?", ...fieldNames], "}", () => {
      const isOptional = tokens.takeIf("?");
      const field = this.#fieldName();
      return { field, isOptional, at: tokens.expect(":", starts).at, value: this.#expression(",", "}") };
    });
    return { kind: "message", at, name, elements };
  }

  /** Parses comma-separated elements with an optional trailing comma, and consumes `close`. */
  #sequence<T>(first: readonly string[], close: string, read: () => T): T[] {
    const tokens = this.#tokens;
    const elements: T[] = [];
    tokens.require([...first, ",", close]);
    do {
      if (tokens.isAt(first)) elements.push(read());
      tokens.require([",", close]);
    } while (tokens.takeIf(",") && elements.length > 0 && tokens.isAt(first));
    this.#close(close);
    return elements;
  }

  #element(...ends: string[]): Element {
    this.#tokens.require(elementStarts);
    return { isOptional: this.#tokens.takeIf("?"), value: this.#expression(...ends) };
  }

  #entry(): Element & { key: Node } {
    const { value: key, isOptional } = this.#element(":");
    this.#tokens.expect(":", starts);
    return { key, isOptional, value: this.#expression(",", "}") };
  }

  #report(problem: Problem): Node {
    this.#problems.push(problem);
    return literal(problem.at, null);
  }
}
