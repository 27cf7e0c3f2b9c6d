/** Edits the entries of a user's kubeconfig, and preserves its other entries, its comments and its style. */
import * as v from "valibot";
import type { Document } from "yaml";

export const sections = ["clusters", "contexts", "users"] as const;
const entries = v.nullish(v.array(v.looseObject({ name: v.string() })));
const kubeconfigSchema = v.looseObject({ clusters: entries, contexts: entries, users: entries });

type Section = (typeof sections)[number];
type Entry = { name: string };

export class Kubeconfig {
  readonly document: Document;
  readonly #original: string;

  static async parse(text: string): Promise<Kubeconfig> {
    const document = (await import("yaml")).parseDocument(text);
    if (document.errors.length > 0 || !v.is(kubeconfigSchema, document.toJS()))
      throw new Error("it is not a valid kubeconfig");
    return new Kubeconfig(document, text);
  }

  private constructor(document: Document, original: string) {
    this.document = document;
    this.#original = original;
  }

  get isEmpty(): boolean {
    return sections.every((section) => this.entries(section).length === 0);
  }

  entries(section: Section): Entry[] {
    return v.parse(kubeconfigSchema, this.document.toJS())[section] ?? [];
  }

  put(section: Section, entry: Entry): void {
    const existing = this.entries(section);
    const index = existing.findIndex(({ name }) => name === entry.name);
    if (existing.length === 0) this.document.set(section, this.document.createNode([entry]));
    else this.document.setIn([section, index < 0 ? existing.length : index], this.document.createNode(entry));
  }

  remove(matches: (name: string) => boolean): void {
    for (const section of sections)
      for (const [index, { name }] of [...this.entries(section).entries()].toReversed())
        if (matches(name)) this.document.deleteIn([section, index]);
    const current = this.document.get("current-context");
    if (typeof current === "string" && matches(current)) this.document.delete("current-context");
  }

  /** Keeps the style of the original: JSON, or YAML with or without indented lists. */
  format(): string {
    if (/^\s*\{/.test(this.#original)) return `${JSON.stringify(this.document.toJS(), null, 2)}\n`;
    return this.document.toString({ lineWidth: 0, indentSeq: !/^- /m.test(this.#original) });
  }
}
