/** Defines how a key of one of Trivet's ConfigMaps is declared, and how its value is read. */
import { storedText } from "./former-settings.ts";

export type ConfigData = Readonly<Record<string, string>>;

export interface ValueType<T> {
  /** Completes the sentence "The value must be ...". */
  expected: string;
  /** The valid values of NAME in `expected`, which only errors list. */
  choices?: readonly string[];
  /** Returns undefined if the text is invalid. */
  parse(text: string): T | undefined;
  format(value: T): string;
}

export interface ConfigKey<T = unknown> {
  key: string;
  description: string;
  type: ValueType<NonNullable<T>>;
  /** Applies if the key is missing, or its value is invalid. */
  default: T;
}

/** How the API server checks writes to a ConfigMap. */
export interface ConfigMapRules {
  /** Returns what is wrong with a value, or undefined if the key is unknown. */
  errorsOf(key: string, text: string): string[] | undefined;
  /** Describes accepted values that do not have their full effect. */
  warningsOf?(data: ConfigData): string[];
  /** Returns the keys that keep their stored value if a write omits them. */
  keptKeys?(stored: ConfigData): string[];
  /** Completes the sentence "Deleting it would ...". Returns undefined if a deletion changes nothing. */
  effectOfDeletion?(stored: ConfigData): string | undefined;
  /** Set if the cluster never writes the ConfigMap, which may then be immutable. */
  isUserOwned?: boolean;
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
  const text = data && storedText(data, declared.key);
  if (text === undefined) return declared.default;
  return declared.type.parse(text) ?? declared.default;
}

/** Implements `ConfigMapRules.errorsOf`. An unknown key has no type. */
export function errorsFor(type: ValueType<unknown> | undefined, text: string): string[] | undefined {
  return type && (type.parse(text) === undefined ? [`must be ${expectedIn(type)}`] : []);
}

/** Describes the valid values for an error. */
export function expectedIn({ expected, choices }: ValueType<unknown>): string {
  return choices === undefined ? expected : `${expected} (NAME is one of ${choices.join(", ")})`;
}

/** Returns the rules of a ConfigMap whose keys all have one type. */
export function rulesOfKeys(keys: readonly string[], type = textType("text", () => true)): ConfigMapRules {
  return { errorsOf: (key, text) => (keys.includes(key) ? errorsFor(type, text) : undefined) };
}
