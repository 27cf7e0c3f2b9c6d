/** The manifest editor with documentation for the field under the cursor, and the storage of unsaved drafts. */
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { requestJson } from "../api/connection.ts";
import { saveEncrypted, loadEncrypted } from "../api/encrypted-storage.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import type { Editor, Help } from "../parts/editor.ts";
import type { LazyModule } from "../parts/load.ts";
import { nonce } from "../parts/load.ts";
import type { Schema } from "../parts/schema.ts";
import { Schemas } from "../parts/schema.ts";
import { useAbortableEffect } from "../state.ts";
import { texts } from "../texts.ts";

const { code, div, p, section, span } = tags;
const schemas = new Map<string, Promise<Schemas | undefined>>();
/** The drafts since the page was loaded. Encrypted storage keeps a copy across reloads. */
const drafts = new Map<string, unknown>();

interface EditorProps {
  editorModule: LazyModule<"editor">;
  text: string;
  isReadOnly: boolean;
  onEdit(text: string): void;
}

export function ManifestEditor(props: EditorProps): View {
  const { editorModule, text, isReadOnly } = props;
  const [help, onHelp] = useState<Help | undefined>(undefined);
  const parent = useRef<HTMLDivElement>(null);
  const editor = useRef<Editor | undefined>(undefined);
  const latest = useRef(props);
  latest.current = props;
  useLayoutEffect(() => {
    const onEdit = (edited: string) => latest.current.onEdit(edited);
    const options = { text, isReadOnly, nonce, label: texts.editor.label, schemasOf, onEdit, onHelp };
    editor.current = editorModule.createEditor(parent.current!, options);
    return () => editor.current?.close();
  }, [isReadOnly]);
  useLayoutEffect(() => editor.current?.setText(text), [text]);
  return div(
    ".editing",
    div({ class: "editor", ref: parent }),
    section(
      { class: "help", tabIndex: 0, "aria-label": texts.editor.help },
      help
        ? [code({}, help.path), span(".hint", help.type), p({}, help.description)]
        : p(".hint", texts.editor.helpLead),
    ),
  );
}

/** Stores an unsaved draft under `name`. The draft survives navigation, an expired session and a reload. */
export function useDraft<T>(name: string): [T | undefined, (draft: T | undefined) => void] {
  const [draft, setDraft] = useState(drafts.get(name) as T | undefined);
  useAbortableEffect(
    async (signal) => {
      const stored = drafts.has(name) ? undefined : await loadEncrypted(`draft ${name}`);
      if (stored !== undefined && !signal.aborted)
        setDraft((current) => current ?? (JSON.parse(stored) as T));
    },
    [name],
  );
  useEffect(() => {
    if (draft === undefined) return undefined;
    const confirmUnload = (event: Event) => event.preventDefault();
    addEventListener("beforeunload", confirmUnload);
    return () => removeEventListener("beforeunload", confirmUnload);
  }, [draft === undefined]);
  function change(next: T | undefined): void {
    drafts.set(name, next);
    setDraft(next);
    void saveEncrypted(`draft ${name}`, next === undefined ? undefined : JSON.stringify(next));
  }
  return [draft, change];
}

/**
 * Resolves with undefined if the schemas are unavailable. The editor then offers no help, but the server still
 * validates on save.
 */
function schemasOf(apiVersion: string): Promise<Schemas | undefined> {
  if (!/^([\w.-]+\/)?v\d\w*$/.test(apiVersion)) return Promise.resolve(undefined);
  if (!schemas.has(apiVersion)) {
    const path = `openapi/v3/${apiVersion.includes("/") ? "apis" : "api"}/${apiVersion}`;
    const loading = requestJson<{ components: { schemas: Record<string, Schema> } }>(path);
    const scheduleCacheEviction = () => void setTimeout(() => schemas.delete(apiVersion), 10_000);
    schemas.set(
      apiVersion,
      loading.then(({ components }) => new Schemas(components.schemas), scheduleCacheEviction),
    );
  }
  return schemas.get(apiVersion)!;
}
