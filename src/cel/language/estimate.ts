/**
 * What a checked expression can cost at most, from the declared sizes of what it reads. The estimate decides which CRDs
 * are accepted, so it is upstream's to the unit (cel-go 0.22, checker/cost.go), also where that is no true bound.
 */
import type { Checked } from "./checker.ts";
import { makingCosts, unbounded } from "./functions.ts";
import type { Operand } from "./functions.ts";
import { accumulated, childrenOf } from "./syntax-tree.ts";
import type { Call, Loop, Node, Select } from "./syntax-tree.ts";
import { sizeOf } from "./values.ts";

/** How large a value and its parts can be. */
export interface Bounds {
  /** Elements of a list, entries of a map, bytes of a string. Undefined: not known. */
  maxSize?: number;
  fields?: ReadonlyMap<string, Bounds>;
  /** Of a list and of a map. */
  element?: Bounds;
  key?: Bounds;
}

interface Estimate {
  cost: number;
  /** Where the expression itself tells it. */
  size?: number | undefined;
  /** Undefined: the value was computed, not read. */
  bounds?: Bounds | undefined;
}

const scalars = new Set(["bool", "int", "uint", "double", "duration", "timestamp"]);

/** `self`: the bounds of every variable. */
export function estimateCost(root: Node, checked: Checked, self: Bounds): number {
  return Math.min(new Estimator(checked, self).of(root).cost, unbounded);
}

class Estimator {
  readonly #checked: Checked;
  readonly #self: Bounds;
  readonly #locals: [name: string, bounds: Bounds | undefined][] = [[accumulated, {}]];

  constructor(checked: Checked, self: Bounds) {
    this.#checked = checked;
    this.#self = self;
  }

  of(node: Node): Estimate {
    switch (node.kind) {
      case "literal":
        return { cost: 0, size: sizeOf(node.value) };
      case "name": {
        const local = this.#locals.findLast(([name]) => name === node.name);
        return { cost: 1, bounds: local === undefined ? this.#self : local[1] };
      }
      case "select":
        return this.#select(node);
      case "call":
        return this.#call(node);
      case "loop":
        return this.#loop(node);
      default: {
        const cost = makingCosts[node.kind] + total(childrenOf(node).map((each) => this.of(each)));
        return { cost, size: node.kind === "message" ? undefined : node.elements.length };
      }
    }
  }

  #select({ operand, field, mode }: Select): Estimate {
    const owner = this.of(operand);
    if (mode !== "value") return { cost: owner.cost + (mode === "optional" ? 1 : 0) };
    const type = this.#checked.typeOf(operand);
    const isCounted = type.name === "map" || type.field !== undefined;
    return {
      cost: owner.cost + (isCounted ? 1 : 0),
      bounds: this.#part(owner, ({ fields }) => fields?.get(field)),
    };
  }

  #call(node: Call): Estimate {
    const args = node.args.map((each) => this.of(each));
    if (node.name === "_&&_" || node.name === "_||_") return { cost: total(args) };
    const operands = node.args.map((each, index) => this.#operand(each, args[index]!)) as [
      Operand,
      Operand,
      Operand,
    ];
    if (node.name === "_?_:_")
      return {
        cost: args[0]!.cost + Math.max(args[1]!.cost, args[2]!.cost),
        size: Math.max(operands[1].size, operands[2].size),
      };
    if (node.name === "_[_]" && ["list", "map", "dyn"].includes(operands[0].type.name))
      return { cost: total(args) + 1, bounds: this.#part(args[0]!, ({ element }) => element) };
    const calls = (this.#checked.overloads.get(node) ?? []).map(
      ({ estimate }): Estimate => estimate?.(...operands) ?? { cost: 1 },
    );
    const sizes = calls.flatMap(({ size }) => size ?? []);
    return {
      cost: total(args) + Math.max(...calls.map(({ cost }) => cost)),
      size: sizes.length === 0 ? undefined : Math.min(Math.max(...sizes), unbounded),
    };
  }

  #loop(node: Loop): Estimate {
    const range = this.of(node.range);
    const { size, type } = this.#operand(node.range, range);
    const outer = this.#locals.length;
    for (const [index, name] of node.variables.entries()) {
      const isKey = index === 0 && (type.name === "map" || node.variables.length === 2);
      const bounds = this.#part(range, ({ key, element }) => (isKey ? key : element));
      this.#locals.push([name, type.name === "dyn" ? undefined : bounds]);
    }
    const each = Math.min(this.of(node.condition).cost + this.of(node.step).cost, unbounded);
    this.#locals.length = outer;
    return { cost: total([range, this.of(node.initial), this.of(node.result)]) + size * each, size };
  }

  /** Upstream takes a part of a computed value to be as large as `self`, and CRDs in use pass only because of that. */
  #part({ bounds }: Estimate, pick: (whole: Bounds) => Bounds | undefined): Bounds {
    return bounds === undefined ? this.#self : (pick(bounds) ?? {});
  }

  #operand(node: Node, { size, bounds }: Estimate): Operand {
    const type = this.#checked.typeOf(node);
    return {
      node,
      type,
      size: size ?? bounds?.maxSize ?? (scalars.has(type.name) ? 1 : unbounded),
      elementSize: bounds?.element?.maxSize ?? unbounded,
    };
  }
}

function total(estimates: readonly Estimate[]): number {
  return estimates.reduce((sum, { cost }) => sum + cost, 0);
}
