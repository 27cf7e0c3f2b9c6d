/** Keeps the last valid DNS settings on disk, so that a node that starts without the API sends no private name elsewhere. */
import * as v from "valibot";
import { errorMessage } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { parseJson } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";

export type ConfigMapData = Readonly<Record<string, string>>;

const schema = v.record(v.string(), v.optional(v.record(v.string(), v.string())));

/** Holds the data of each ConfigMap by its name. Without a file, nothing is saved. */
export class SavedSettings {
  readonly #file: string | undefined;
  readonly #logger: Logger;
  #maps: Record<string, ConfigMapData | undefined> = {};
  /** The file's content, or undefined if it could not be read. */
  #text: string | undefined = "{}";

  constructor(file: string | undefined, logger: Logger) {
    this.#file = file;
    this.#logger = logger;
    if (file === undefined) return;
    try {
      this.#text = readIfExists(file) ?? "{}";
      this.#maps = parseJson(schema, this.#text, file);
    } catch (error) {
      this.#text = undefined;
      logger.warn("failed to read the saved DNS settings", { error: errorMessage(error) });
    }
  }

  get isReadable(): boolean {
    return this.#text !== undefined;
  }

  get(name: string): ConfigMapData | undefined {
    return this.#maps[name];
  }

  /** Writes the file only if its content changes. */
  set(name: string, data: ConfigMapData | undefined): void {
    this.#maps[name] = data;
    const text = JSON.stringify(this.#maps);
    if (this.#file === undefined || text === this.#text) return;
    try {
      writeFileAtomicSync(this.#file, text);
      this.#text = text;
    } catch (error) {
      this.#logger.warn("failed to save the DNS settings", { error: errorMessage(error) });
    }
  }
}
