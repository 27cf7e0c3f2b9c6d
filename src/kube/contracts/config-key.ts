/** Defines how a key of one of Trivet's ConfigMaps is declared, and how its value is read. */

export type ConfigData = Readonly<Record<string, string>>;

export interface ValueType<T> {
  /** Completes the sentence "The value must be ...". */
  expected: string;
  /** Returns undefined if the text is invalid. */
  parse(text: string): T | undefined;
  format(value: T): string;
}

export interface ConfigKey<T = unknown> {
  key: string;
  description: string;
  type: ValueType<NonNullable<T>>;
  /** Applies without the key. It never changes, so that an upgraded cluster keeps its behavior. */
  default: T;
  /** The value that a new cluster stores. */
  initial?: T;
  /** Marks a protection, and applies instead of an invalid value. Only the text "off" turns a protection off. */
  safe?: T;
}

export const onOff: ValueType<boolean> = {
  expected: '"on" or "off"',
  parse: (text) => (text === "on" || text === "off" ? text === "on" : undefined),
  format: (isOn) => (isOn ? "on" : "off"),
};

/** Returns a type whose values are kept as they were typed. */
export function textType(expected: string, isValid: (text: string) => boolean): ValueType<string> {
  return { expected, parse: (text) => (isValid(text) ? text : undefined), format: String };
}

/** Returns the value that is in effect. */
export function valueIn<T>(data: ConfigData | undefined, declared: ConfigKey<T>): T {
  const text = data?.[declared.key];
  if (text === undefined) return declared.default;
  return declared.type.parse(text) ?? declared.safe ?? declared.default;
}

/** Parses a user's input. Throws a RangeError if it is invalid. */
export function parseValue<T>({ type }: ConfigKey<T>, text: string): NonNullable<T> {
  const value = type.parse(text);
  if (value !== undefined) return value;
  throw new RangeError(`the value must be ${type.expected}, not ${JSON.stringify(text)}`);
}
