/**
 * The manifest editor, built on CodeMirror. Completion, validation and field help use the cluster's OpenAPI schemas.
 */
import type { CompletionContext, CompletionResult } from "@codemirror/autocomplete";
import { autocompletion } from "@codemirror/autocomplete";
import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { yaml } from "@codemirror/lang-yaml";
import { HighlightStyle, syntaxHighlighting } from "@codemirror/language";
import type { Diagnostic as Mark } from "@codemirror/lint";
import { linter } from "@codemirror/lint";
import { Annotation, Compartment, EditorState } from "@codemirror/state";
import { EditorView, highlightActiveLine, keymap, lineNumbers } from "@codemirror/view";
import { tags } from "@lezer/highlight";
import type { Schemas } from "./schema.ts";
import { cursorContextAt } from "./schema.ts";
import type { Diagnostic } from "./yaml.ts";
import { lintManifest } from "./yaml.ts";

export { decodeText } from "#kube/yaml/source.ts";
export { fromYaml, toYaml } from "./yaml.ts";

export interface Help {
  path: string;
  type: string;
  description: string;
}

export interface EditorOptions {
  text: string;
  label: string;
  nonce: string;
  isReadOnly: boolean;
  /** Resolves with undefined if the cluster has no schemas for the apiVersion. */
  schemasOf: (apiVersion: string) => Promise<Schemas | undefined>;
  onEdit(text: string): void;
  onHelp(updateHelp: Help | undefined): void;
}

export interface Editor {
  /**
   * Replaces the text without calling `onEdit`, and clears the undo history, so that only the user's own typing can be
   * undone. The cursor keeps its position if the text around it is unchanged.
   */
  setText(text: string): void;
  close(): void;
}

const programmaticChange = Annotation.define<boolean>();
const highlighting = HighlightStyle.define([
  { tag: tags.propertyName, class: "yaml-key" },
  { tag: tags.string, class: "yaml-string" },
  { tag: [tags.comment, tags.meta, tags.separator], class: "yaml-aside" },
]);

export function createEditor(parent: HTMLElement, options: EditorOptions): Editor {
  async function fieldAt(state: EditorState, position: number) {
    const cursorContext = cursorContextAt(state.doc.toString(), position);
    const schemas = await options.schemasOf(cursorContext.apiVersion);
    return { ...cursorContext, schemas, parent: schemas?.at(cursorContext.kind, cursorContext.parents) };
  }
  async function updateHelp(state: EditorState): Promise<void> {
    const { schemas, kind, parents, key } = await fieldAt(state, state.selection.main.head);
    const path = key === undefined ? parents : [...parents, key];
    const field = schemas?.at(kind, path);
    if (state === view.state)
      options.onHelp(
        field && {
          path: [kind, ...path].join("."),
          type: field.type ?? "",
          description: field.description ?? "",
        },
      );
  }
  async function complete(context: CompletionContext): Promise<CompletionResult | null> {
    const word = context.matchBefore(/\w*/)!;
    if (word.text === "" && !context.explicit) return null;
    const { schemas, kind, parents, key, parent: parentSchema } = await fieldAt(context.state, context.pos);
    const isValue = context.matchBefore(/:\s.*/) !== null;
    const found = isValue
      ? (schemas?.at(kind, [...parents, key ?? ""])?.enum ?? []).map((value) => ({ label: String(value) }))
      : Object.keys(
          (parentSchema?.items ? schemas?.resolve(parentSchema.items) : parentSchema)?.properties ?? {},
        ).map((label) => ({ label, apply: `${label}: ` }));
    return { from: word.from, options: found, validFor: /^\w*$/ };
  }
  const undoHistory = new Compartment();
  const view: EditorView = new EditorView({
    parent,
    doc: options.text,
    extensions: [
      EditorView.cspNonce.of(options.nonce),
      EditorView.contentAttributes.of({ "aria-label": options.label, tabindex: "0" }),
      EditorState.readOnly.of(options.isReadOnly),
      lineNumbers(),
      EditorView.lineWrapping,
      highlightActiveLine(),
      undoHistory.of(history()),
      keymap.of([...defaultKeymap, ...historyKeymap]),
      yaml(),
      syntaxHighlighting(highlighting),
      autocompletion({ override: [complete], icons: false }),
      linter(async ({ state }) =>
        (await lintManifest(state.doc.toString(), options.schemasOf)).map((each) => markOf(state, each)),
      ),
      EditorView.updateListener.of(({ docChanged, selectionSet, state, transactions }) => {
        if (docChanged && !transactions.some((each) => each.annotation(programmaticChange)))
          options.onEdit(state.doc.toString());
        if (docChanged || selectionSet) void updateHelp(state);
      }),
    ],
  });
  return {
    setText(text) {
      const old = view.state.doc.toString();
      if (old === text) return;
      let [from, tail] = [0, 0];
      while (from < old.length && old[from] === text[from]) from++;
      while (tail < Math.min(old.length, text.length) - from && old.at(-1 - tail) === text.at(-1 - tail))
        tail++;
      const changes = { from, to: old.length - tail, insert: text.slice(from, text.length - tail) };
      view.dispatch({
        changes,
        annotations: programmaticChange.of(true),
        effects: undoHistory.reconfigure([]),
      });
      view.dispatch({ effects: undoHistory.reconfigure(history()) });
    },
    close: () => view.destroy(),
  };
}

function markOf({ doc }: EditorState, { line, text, message }: Diagnostic): Mark {
  const { from, to, text: content } = doc.line(Math.min(line + 1, doc.lines));
  const column = text === "" ? -1 : content.indexOf(text);
  const range = column < 0 ? { from, to } : { from: from + column, to: from + column + text.length };
  return { ...range, message, severity: "error" };
}
