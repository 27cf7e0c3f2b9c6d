/**
 * Parses, validates and matches label selectors. Both the string form ("a=b,c in (d,e),!f") and the LabelSelector
 * object become a list of requirements that must all match. Error messages match upstream's.
 */
import { errorMessage } from "#lib/base/errors.ts";
import { getOwn } from "#lib/base/json.ts";
import type { LabelSelector } from "#kube/kinds/types/meta-v1.d.ts";
import { aggregateMessages, type FieldError, forbidden, invalid, required } from "./field-error.ts";
import { labelValueErrors, qualifiedNameErrors } from "./names.ts";
import { goIntegerProblem } from "./go/strconv.ts";

export type SelectorOperator = "=" | "==" | "!=" | "in" | "notin" | "exists" | "!" | "gt" | "lt";

export interface LabelRequirement {
  key: string;
  operator: SelectorOperator;
  values: string[];
}

export type Labels = Readonly<Record<string, string>> | undefined;

const noLabels: Readonly<Record<string, string>> = {};

/** Parses the string form, or throws a RangeError with upstream's message. An empty string selects everything. */
export function parseLabelSelector(text: string): LabelRequirement[] {
  return new Parser(text).parse();
}

export function matchesRequirements(requirements: readonly LabelRequirement[], labels: Labels): boolean {
  // Avoid closures here: a list request with a selector calls this function for every object.
  for (const each of requirements) if (!matchesRequirement(each, labels ?? noLabels)) return false;
  return true;
}

/** Matches a LabelSelector. An absent selector selects nothing, and an empty selector selects everything. */
export function matchesLabelSelector(selector: LabelSelector | null | undefined, labels: Labels): boolean {
  if (selector === null || selector === undefined) return false;
  const { matchLabels, matchExpressions = [] } = selector;
  for (const key in matchLabels) if (getOwn(labels, key) !== matchLabels[key]) return false;
  return matchExpressions.length === 0 || matchesRequirements(requirementsOf({ matchExpressions })!, labels);
}

/** Matches a plain map, such as a Service's selector. An empty or absent map selects nothing. */
export function matchesSelectorMap(
  selector: Readonly<Record<string, string>> | undefined,
  labels: Labels,
): boolean {
  let isEmpty = true;
  for (const key in selector) {
    if (labels?.[key] !== selector[key]) return false;
    isEmpty = false;
  }
  return !isEmpty;
}

/** Converts a LabelSelector to requirements. Returns undefined for an absent selector, which selects nothing. */
export function requirementsOf(selector: LabelSelector | null | undefined): LabelRequirement[] | undefined {
  if (selector === null || selector === undefined) return undefined;
  const operators: Record<string, SelectorOperator> = {
    In: "in",
    NotIn: "notin",
    Exists: "exists",
    DoesNotExist: "!",
  };
  return [
    ...Object.entries(selector.matchLabels ?? {}).map(([key, value]) => ({
      key,
      operator: "=" as const,
      values: [value],
    })),
    ...(selector.matchExpressions ?? []).map((each) => ({
      key: each.key,
      operator: operators[each.operator] ?? "in",
      values: each.values ?? [],
    })),
  ];
}

/** Formats requirements as a string, sorted by key as in upstream. */
export function formatRequirements(requirements: readonly LabelRequirement[]): string {
  return [...requirements]
    .sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0))
    .map(({ key, operator, values }) => {
      switch (operator) {
        case "exists":
          return key;
        case "!":
          return `!${key}`;
        case "in":
        case "notin":
          return `${key} ${operator} (${[...values].sort().join(",")})`;
        case "gt":
          return `${key}>${values[0]}`;
        case "lt":
          return `${key}<${values[0]}`;
        default:
          return `${key}${operator}${values[0]}`;
      }
    })
    .join(",");
}

/** Formats a LabelSelector for tables. Returns "<none>" if it is absent or empty. */
export function formatLabelSelector(selector: LabelSelector | null | undefined): string {
  const requirements = requirementsOf(selector);
  return requirements === undefined || requirements.length === 0
    ? "<none>"
    : formatRequirements(requirements);
}

/** Corresponds to apimachinery's ValidateLabelSelector. */
export function validateLabelSelector(selector: LabelSelector | undefined, path: string): FieldError[] {
  if (selector === undefined) return [];
  const errors: FieldError[] = [];
  for (const [key, value] of Object.entries(selector.matchLabels ?? {})) {
    errors.push(...qualifiedNameErrors(key).map((each) => invalid(`${path}.matchLabels`, key, each)));
    errors.push(...labelValueErrors(value).map((each) => invalid(`${path}.matchLabels`, value, each)));
  }
  for (const [index, each] of (selector.matchExpressions ?? []).entries()) {
    const itemPath = `${path}.matchExpressions[${index}]`;
    const count = each.values?.length ?? 0;
    if (each.operator === "In" || each.operator === "NotIn") {
      if (count === 0)
        errors.push(required(`${itemPath}.values`, "must be specified when `operator` is 'In' or 'NotIn'"));
    } else if (each.operator === "Exists" || each.operator === "DoesNotExist") {
      if (count > 0)
        errors.push(
          forbidden(
            `${itemPath}.values`,
            "may not be specified when `operator` is 'Exists' or 'DoesNotExist'",
          ),
        );
    } else errors.push(invalid(`${itemPath}.operator`, each.operator, "not a valid selector operator"));
    errors.push(...qualifiedNameErrors(each.key).map((text) => invalid(`${itemPath}.key`, each.key, text)));
    for (const [position, value] of (each.values ?? []).entries())
      errors.push(
        ...labelValueErrors(value).map((text) => invalid(`${itemPath}.values[${position}]`, value, text)),
      );
  }
  return errors;
}

export function isEmptySelector(selector: LabelSelector | undefined): boolean {
  return Object.keys(selector?.matchLabels ?? {}).length + (selector?.matchExpressions ?? []).length === 0;
}

function matchesRequirement(
  { key, operator, values }: LabelRequirement,
  labels: Readonly<Record<string, string>>,
): boolean {
  const hasKey = Object.hasOwn(labels, key);
  const value = labels[key] ?? "";
  switch (operator) {
    case "=":
    case "==":
    case "in":
      return hasKey && values.includes(value);
    case "!=":
    case "notin":
      return !hasKey || !values.includes(value);
    case "exists":
      return hasKey;
    case "!":
      return !hasKey;
    case "gt":
    case "lt": {
      if (!hasKey || !/^[+-]?\d+$/.test(value)) return false;
      const difference = BigInt(value) - BigInt(values[0] ?? "0");
      return operator === "gt" ? difference > 0n : difference < 0n;
    }
  }
}

type Token = { type: "identifier" | "end" | "in" | "notin" | "symbol"; literal: string };

class Parser {
  readonly #tokens: Token[];
  #position = 0;

  constructor(text: string) {
    this.#tokens = tokenize(text);
  }

  parse(): LabelRequirement[] {
    const requirements: LabelRequirement[] = [];
    for (;;) {
      const token = this.#peek();
      if (token.type === "identifier" || token.literal === "!" || isKeyword(token)) {
        let requirement: LabelRequirement;
        try {
          requirement = this.#requirement();
        } catch (error) {
          throw new RangeError(`unable to parse requirement: ${errorMessage(error)}`);
        }
        requirements.push(requirement);
        const next = this.#next();
        if (next.type === "end")
          return requirements.sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0));
        if (next.literal !== ",")
          throw new RangeError(`found '${next.literal}', expected: ',' or 'end of string'`);
        const following = this.#peek();
        if (following.type !== "identifier" && following.literal !== "!" && !isKeyword(following))
          throw new RangeError(`found '${following.literal}', expected: identifier after ','`);
      } else if (token.type === "end") return requirements;
      else throw new RangeError(`found '${token.literal}', expected: !, identifier, or 'end of string'`);
    }
  }

  #requirement(): LabelRequirement {
    let negated = false;
    if (this.#peek().literal === "!" && this.#peek().type === "symbol") {
      negated = true;
      this.#next();
    }
    const { literal: key, type } = this.#next();
    if (type !== "identifier" && !isKeyword({ literal: key, type }))
      throw new RangeError(`found '${key}', expected: identifier`);
    const keyErrors = qualifiedNameErrors(key);
    if (keyErrors.length > 0) throw new RangeError(formatInvalidValue("<nil>", key, keyErrors));
    const following = this.#peek();
    if (negated || following.type === "end" || (following.type === "symbol" && following.literal === ",")) {
      return { key, operator: negated ? "!" : "exists", values: [] };
    }
    const operatorToken = this.#next();
    const operator = operatorOf(operatorToken);
    if (operator === undefined)
      throw new RangeError(`found '${operatorToken.literal}', expected: in, notin, =, ==, !=, gt, lt`);
    const values = operator === "in" || operator === "notin" ? this.#values() : [this.#exactValue()];
    const problems = values.flatMap((value, index) => {
      const errors = labelValueErrors(value);
      return errors.length === 0 ? [] : [formatInvalidValue(`values[${index}][${key}]`, value, errors)];
    });
    const [bound = ""] = values;
    if ((operator === "gt" || operator === "lt") && goIntegerProblem(bound, "Int") !== undefined)
      problems.unshift(
        formatInvalidValue("values[0]", bound, ["for 'Gt', 'Lt' operators, the value must be an integer"]),
      );
    if (problems.length > 0) throw new RangeError(aggregateMessages(problems));
    return { key, operator, values };
  }

  #values(): string[] {
    const open = this.#next();
    if (open.literal !== "(") throw new RangeError(`found '${open.literal}' expected: '('`);
    const first = this.#peek();
    const values = new Set<string>();
    if (first.literal === ")" && first.type === "symbol") {
      this.#next();
      return [""];
    }
    if (first.type !== "identifier" && !isKeyword(first) && first.literal !== ",")
      throw new RangeError(`found '${first.literal}', expected: ',', ')' or identifier`);
    for (;;) {
      const token = this.#next();
      if (token.type === "identifier" || isKeyword(token)) {
        values.add(token.literal);
        const next = this.#peek();
        if (next.literal === ",") continue;
        if (next.literal === ")") break;
        throw new RangeError(`found '${next.literal}', expected: ',' or ')'`);
      }
      if (token.literal === ",") {
        if (values.size === 0) values.add("");
        const next = this.#peek();
        if (next.literal === ")" && next.type === "symbol") {
          values.add("");
          break;
        }
        if (next.literal === "," && next.type === "symbol") values.add("");
        continue;
      }
      throw new RangeError(`found '${token.literal}', expected: ',', or identifier`);
    }
    const close = this.#next();
    if (close.literal !== ")") throw new RangeError(`found '${close.literal}', expected: ')'`);
    return [...values].sort();
  }

  #exactValue(): string {
    const token = this.#peek();
    if (token.type === "end" || token.literal === ",") return "";
    this.#next();
    if (token.type === "identifier" || isKeyword(token)) return token.literal;
    throw new RangeError(`found '${token.literal}', expected: identifier`);
  }

  #peek(): Token {
    return this.#tokens[this.#position] ?? { type: "end", literal: "" };
  }

  #next(): Token {
    const token = this.#peek();
    this.#position += 1;
    return token;
  }
}

function tokenize(text: string): Token[] {
  const tokens: Token[] = [];
  let rest = text;
  for (;;) {
    rest = rest.replace(/^[ \t\r\n]+/, "");
    if (rest === "") return tokens;
    const symbol = /^(?:[=!]=|[=!(),<>])/.exec(rest)?.[0];
    if (symbol !== undefined) {
      tokens.push({ type: "symbol", literal: symbol });
      rest = rest.slice(symbol.length);
      continue;
    }
    const word = /^[^=!(),<> \t\r\n]+/.exec(rest)?.[0] ?? "";
    tokens.push({ type: word === "in" || word === "notin" ? word : "identifier", literal: word });
    rest = rest.slice(word.length);
  }
}

/** The keywords "in" and "notin" are also valid as keys and values. */
function isKeyword(token: Token): boolean {
  return token.type === "in" || token.type === "notin";
}

function operatorOf(token: Token): SelectorOperator | undefined {
  if (token.type === "in" || token.type === "notin") return token.type;
  if (token.type !== "symbol") return undefined;
  if (token.literal === ">") return "gt";
  if (token.literal === "<") return "lt";
  return token.literal === "=" || token.literal === "==" || token.literal === "!="
    ? token.literal
    : undefined;
}

function formatInvalidValue(field: string, value: string, errors: string[]): string {
  return `${field}: Invalid value: ${JSON.stringify(value)}: ${errors.join("; ")}`;
}
