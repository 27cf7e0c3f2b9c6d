/** Parses the part of proto3 that Trivet's own .proto files use (protobuf.dev, "Language Specification"). */
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";

export interface Field {
  name: string;
  number: number;
  /** A scalar, or a name that is relative to the field's message. For a map, the type of its values. */
  type: string;
  /** A `singular` field has a default. A map's keys are strings. */
  label: "singular" | "optional" | "repeated" | "map";
  oneof?: string;
}

export interface Rpc {
  request: string;
  response: string;
  hasRequestStream: boolean;
}

/** Keyed by fully qualified names. That of a method is "package.Service.Method". */
export interface Definitions {
  messages: Map<string, Field[]>;
  enums: Map<string, Map<string, number>>;
  methods: Map<string, Rpc>;
}

/** Includes the definitions of imported files. */
export function parseProto(path: string): Definitions {
  const definitions: Definitions = { messages: new Map(), enums: new Map(), methods: new Map() };
  parseFile(path, definitions);
  return definitions;
}

function parseFile(path: string, definitions: Definitions): void {
  const { messages, enums, methods } = definitions;
  const text = readFileSync(path, "utf8").replaceAll(/\/\/.*/g, "");
  /** The enclosing blocks, the innermost first. A oneof opens no scope. */
  const blocks: { kind: string; scope: string; name: string }[] = [{ kind: "file", scope: "", name: "" }];
  for (const [, statement = "", terminator] of text.matchAll(/([^{};]*)([{};])/g)) {
    const words = statement.match(/[\w.-]+/g) ?? [];
    const [keyword = "", name = ""] = words;
    const block = blocks[0]!;
    const qualified = `${block.scope}.${name}`;
    if (terminator === "}") blocks.shift();
    else if (terminator === "{") {
      blocks.unshift({ kind: keyword, name, scope: keyword === "oneof" ? block.scope : qualified });
      if (keyword === "message") messages.set(qualified, []);
      if (keyword === "enum") enums.set(qualified, new Map());
    } else if (block.kind === "file") {
      if (keyword === "package") block.scope = name;
      if (keyword === "import") parseFile(join(dirname(path), name), definitions);
    } else if (block.kind === "enum") enums.get(block.scope)!.set(keyword, Number(name));
    else if (block.kind === "service") methods.set(qualified, parseRpc(words));
    else {
      const field = parseField(words, `${path}: failed to parse "${statement.trim()}"`);
      const fields = messages.get(block.scope)!;
      fields.push(block.kind === "oneof" ? { ...field, label: "optional", oneof: block.name } : field);
    }
  }
}

/** The words are: rpc NAME [stream] REQUEST returns [stream] RESPONSE. */
function parseRpc(words: readonly string[]): Rpc {
  return {
    request: words[words.indexOf("returns") - 1]!,
    response: words.at(-1)!,
    hasRequestStream: words[2] === "stream",
  };
}

function parseField(words: readonly string[], error: string): Field {
  const [type = "", name = "", number = ""] = words.slice(-3);
  const prefix = words.slice(0, -3).join(" ");
  const label = prefix === "map string" ? "map" : prefix || "singular";
  if (!/^\d+$/.test(number) || !["singular", "optional", "repeated", "map"].includes(label))
    throw new SyntaxError(error);
  return { name, number: Number(number), type, label: label as Field["label"] };
}
