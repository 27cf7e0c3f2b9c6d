/** Decodes and validates a file in one of upstream's configuration formats. Every error names file and line. */
import { errorMessage } from "#lib/base/errors.ts";
import { isObject } from "#lib/base/json.ts";
import type { FieldError } from "#kube/kinds/field-error.ts";
import { notSupported, required } from "#kube/kinds/field-error.ts";
import { parseGoDurationMs, tryGoDurationNs } from "#lib/base/duration.ts";
import type { ConfigFile } from "./input-file.ts";
import { ConfigFileError } from "./input-file.ts";
import type { YamlText } from "./yaml-text.ts";
import { readYaml } from "./yaml-text.ts";
import { array, dictionary, readAt, record, scalar, parseYamlBoolean } from "./shapes.ts";
import type { Shape } from "./shapes.ts";

const text = scalar("a string", { type: "string" }, (input) => input);

/** The shapes of the Go types that Kubernetes' formats use. */
const goShapes = {
  string: text,
  boolean: scalar("true or false", { type: "boolean" }, parseYamlBoolean),
  integer: scalar("an integer", { type: "integer" }, (input) =>
    /^[-+]?\d{1,15}$/.test(input) ? Number(input) : undefined,
  ),
  /** Decoded to milliseconds. */
  duration: scalar("a duration such as 30s or 5m", text.schema, (input) =>
    tryGoDurationNs(input) === undefined ? undefined : parseGoDurationMs(input),
  ),
  map: dictionary(text),
  any: { schema: {}, read: (raw: unknown) => raw },
};

/** Shorthand for the shape of a Go struct, such as `{ name: "string", verbs: ["string"] }`. */
type Layout = keyof typeof goShapes | readonly [Layout] | Fields;

interface Fields {
  readonly [field: string]: Layout;
}

export type Decoded<L> = L extends keyof typeof goShapes
  ? ReturnType<(typeof goShapes)[L]["read"]>
  : L extends readonly [infer Item]
    ? Decoded<Item>[]
    : { -readonly [Field in keyof L]?: Decoded<L[Field]> };

export interface ConfigFormat<L extends Fields> {
  kind: string;
  apiVersions: readonly string[];
  /** The top-level fields, excluding `apiVersion` and `kind`. */
  layout: L;
  /** Called only for a value that matches the layout. */
  validate(value: Decoded<L>): readonly FieldError[];
}

/** Throws ConfigFileError. */
export function parseConfig<L extends Fields>(file: ConfigFile, format: ConfigFormat<L>): Decoded<L> {
  const { fields, check } = openDocument(file);
  const { apiVersion, kind, ...rest } = fields;
  check(choiceErrors("kind", kind, [format.kind]));
  check(choiceErrors("apiVersion", apiVersion, format.apiVersions));
  const errors: FieldError[] = [];
  const value = decode(format.layout, rest, errors);
  check(errors);
  check(format.validate(value));
  return value;
}

/** Appends every type error and unknown field to `errors`. A field that is null counts as absent. */
export function decode<L extends Fields>(layout: L, raw: unknown, errors: FieldError[]): Decoded<L> {
  return readAt(shapeOf(layout), raw, { path: [], field: "", directory: "/", errors }) as Decoded<L>;
}

function shapeOf(layout: Layout): Shape<unknown> {
  if (typeof layout === "string") return goShapes[layout];
  if (Array.isArray(layout)) return array(shapeOf(layout[0]));
  const fields = Object.entries(layout).map(([name, each]) => [
    name,
    { shape: shapeOf(each), description: "" },
  ]);
  return record(Object.fromEntries(fields));
}

export interface ConfigDocument {
  fields: Record<string, unknown>;
  /** Throws the first error, if any, with its line number. */
  check: (errors: readonly FieldError[]) => void;
}

export function openDocument({ path, text }: ConfigFile): ConfigDocument {
  let yaml: YamlText;
  try {
    yaml = readYaml(text, path);
  } catch (cause) {
    throw new ConfigFileError(errorMessage(cause), cause);
  }
  if (!isObject(yaml.value))
    throw new ConfigFileError(`${path}:1: the file ${yaml.value === null ? "is empty" : "must be a map"}`);
  return {
    fields: yaml.value,
    check([first, ...others]) {
      if (first === undefined) return;
      const location = `${path}:${yaml.lineOf(parseFieldPath(first.field))}: ${first.field}`;
      const more = others.length === 0 ? "" : ` (and ${others.length} more)`;
      // Keep only the first line: CEL errors continue with a source excerpt.
      throw new ConfigFileError(`${location}: ${first.message.split("\n")[0]}${more}`);
    },
  };
}

/** Validates a required enum field. */
export function choiceErrors(field: string, value: unknown, choices: readonly string[]): FieldError[] {
  if (!value) return [required(field, `one of ${choices.join(", ")}`)];
  return choices.includes(value as string) ? [] : [notSupported(field, value, choices)];
}

function parseFieldPath(field: string): (string | number)[] {
  return Array.from(field.matchAll(/\[(\d+)\]|\[([^\]]+)\]|[^.[\]]+/g), ([name, index, key]) =>
    index ? Number(index) : (key ?? name),
  );
}
