/** Merges settings from flags, the environment and a file, and records the origin of each for error messages. */
import { dirname } from "node:path";
import { isObject } from "#lib/base/json.ts";
import type { SettingKey, Settings } from "./settings.ts";
import { settingKeys, settings, envVariableOf } from "./settings.ts";
import type { ReadContext, Shape } from "#kube/config-file/shapes.ts";
import { readNamed, record } from "#kube/config-file/shapes.ts";
import { readYaml } from "#kube/config-file/yaml-text.ts";

export interface Sources {
  /** Unparsed values. A repeated flag has several. */
  flags: Partial<Record<SettingKey, readonly string[]>>;
  environment: Readonly<Record<string, string | undefined>>;
  /** The command's working directory. */
  directory: string;
  file?: { path: string; text: string } | undefined;
}

export interface SettingsInput {
  /** Flags override the environment, which overrides the file. A list or a map is replaced as a whole. */
  all: Settings;
  flags: Settings;
  environment: Settings;
  /** Undefined if no file was read. Unlike an empty file, that removes no settings. */
  file: { path: string; settings: Settings } | undefined;
  /** Returns "--name", "TRIVET_NAME" or "FILE:LINE: name". */
  originOf: (key: SettingKey) => string;
}

/** Throws a one-line error with the first invalid value and its location. */
export function mergeSettings(sources: Sources): SettingsInput {
  const origins = new Map<SettingKey, string>();
  const parseSource = (
    nameOf: (key: SettingKey) => string,
    textsOf: (key: SettingKey) => readonly string[],
  ): Settings => {
    const keys = settingKeys.filter((key) => textsOf(key).length > 0);
    for (const key of keys) origins.set(key, nameOf(key));
    return Object.fromEntries(
      keys.map((key) => [
        key,
        parseFlagValue<unknown>(settings[key].shape, nameOf(key), textsOf(key), sources.directory),
      ]),
    );
  };
  const file = sources.file && { path: sources.file.path, settings: readConfig(sources.file, origins) };
  const environment = parseSource(envVariableOf, (key) =>
    [sources.environment[envVariableOf(key)] || []].flat(),
  );
  const flags = parseSource(
    (key) => `--${key}`,
    (key) => sources.flags[key] ?? [],
  );
  const all = { ...file?.settings, ...environment, ...flags };
  return { all, flags, environment, file, originOf: (key) => origins.get(key) ?? key };
}

/** Parses the argument of a command that changes one setting. */
export function parseSetting<Key extends SettingKey>(key: Key, text: string): NonNullable<Settings[Key]> {
  return parseFlagValue<unknown>(settings[key].shape, key, [text]) as NonNullable<Settings[Key]>;
}

/** Parses the value of the flag or variable `name`. Lists and maps are comma-separated, or in YAML flow style. */
export function parseFlagValue<T>(
  shape: Shape<T>,
  name: string,
  texts: readonly string[],
  directory = "/",
): T {
  const read = (raw: unknown): T => readNamed(shape, raw, directory, (path) => pathText([name, ...path]));
  if (!shape.isCollection) return read(texts.at(-1));
  // A bracket begins a YAML list, unless it encloses an IPv6 address.
  const rawValues = texts.map((text) =>
    /^\s*(\{|\[(?![\da-f]*:[\da-f]*:[\da-f:.]*\]))/i.test(text) ? readYaml(text, name).value : text,
  );
  // Parse repeated flags as one list, so that rules across entries are checked.
  if (rawValues.every((raw) => typeof raw === "string")) return read(rawValues.join(","));
  const values = rawValues.map(read);
  return (values.every(isObject) ? Object.assign({}, ...values) : values.flat()) as T;
}

function readConfig(file: { path: string; text: string }, origins: Map<SettingKey, string>): Settings {
  const yaml = readYaml(file.text, file.path);
  const nameOf = (path: ReadContext["path"]): string =>
    `${file.path}:${yaml.lineOf(path)}: ${pathText(path) || "the file"}`;
  if (isObject(yaml.value) && "data-dir" in yaml.value)
    throw new Error(
      `${nameOf(["data-dir"])} is not allowed in this file, because all commands need it: set TRIVET_DATA_DIR instead`,
    );
  const values = readNamed(record(settings), yaml.value ?? {}, dirname(file.path), nameOf);
  for (const key of settingKeys) if (key in values) origins.set(key, nameOf([key]));
  return values;
}

function pathText(path: ReadContext["path"]): string {
  const steps = path.map((step) =>
    typeof step === "string" && /^[\w-]+$/.test(step) ? `.${step}` : `[${JSON.stringify(step)}]`,
  );
  return steps.join("").replace(/^\./, "");
}
