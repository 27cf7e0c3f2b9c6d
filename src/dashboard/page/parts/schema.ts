/** Looks up fields in the OpenAPI schemas of one API version, and finds the field at a position in a manifest. Pure. */

export interface Schema {
  type?: string;
  format?: string;
  description?: string;
  enum?: unknown[];
  properties?: Record<string, Schema>;
  additionalProperties?: Schema | boolean;
  items?: Schema;
  allOf?: Schema[];
  $ref?: string;
  "x-kubernetes-group-version-kind"?: { group: string; version: string; kind: string }[];
  "x-kubernetes-preserve-unknown-fields"?: boolean;
  "x-kubernetes-embedded-resource"?: boolean;
}

export class Schemas {
  readonly #byName: Readonly<Record<string, Schema>>;

  constructor(byName: Readonly<Record<string, Schema>>) {
    this.#byName = byName;
  }

  /** Returns the schema of a field. `path` contains only keys, without list indices. */
  at(kind: string, path: readonly string[]): Schema | undefined {
    const root = Object.values(this.#byName).find((each) =>
      each["x-kubernetes-group-version-kind"]?.some((type) => type.kind === kind),
    );
    return path.reduce<Schema | undefined>(
      (schema, key) => schema && this.field(schema.items ? this.resolve(schema.items) : schema, key),
      root,
    );
  }

  field({ properties = {}, additionalProperties: additional }: Schema, key: string): Schema | undefined {
    const field = Object.hasOwn(properties, key) ? properties[key] : additional;
    return typeof field === "object" ? this.resolve(field) : undefined;
  }

  /** Follows a $ref. The field's own description takes precedence over that of its type. */
  resolve(schema: Schema): Schema {
    const reference = schema.$ref ?? schema.allOf?.[0]?.$ref;
    return reference === undefined ? schema : { ...this.#byName[reference.split("/").at(-1)!], ...schema };
  }
}

export interface CursorContext {
  apiVersion: string;
  kind: string;
  /** The keys that enclose the cursor's line. `key` is the key on the line itself. */
  parents: string[];
  key: string | undefined;
}

/** Uses only indentation, because a manifest is rarely valid YAML while it is being edited. */
export function cursorContextAt(text: string, position: number): CursorContext {
  const start = text.slice(0, position).lastIndexOf("\n---") + 1;
  const [document = ""] = text.slice(start).split("\n---");
  const topLevelValue = (name: string) =>
    new RegExp(`^${name}: *["']?([\\w./-]+)`, "m").exec(document)?.[1] ?? "";
  const lineEnd = text.indexOf("\n", position);
  const lines = text
    .slice(start, lineEnd < 0 ? undefined : lineEnd)
    .split("\n")
    .map((line) => {
      const [, indent = "", key] = /^([ -]*)(?:["']?([^\s"'#:]+)["']?:(?:\s|$))?/.exec(line)!;
      return { depth: indent.length, key };
    });
  const cursorLine = lines.pop()!;
  const parents: string[] = [];
  let { depth } = cursorLine;
  for (const line of lines.toReversed()) {
    if (line.key === undefined || line.depth >= depth) continue;
    parents.unshift(line.key);
    ({ depth } = line);
  }
  return {
    apiVersion: topLevelValue("apiVersion"),
    kind: topLevelValue("kind"),
    parents,
    key: cursorLine.key,
  };
}
