/** The manifest editor with documentation for the field under the cursor. */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { requestJson } from "../api/connection.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import type { Editor, Help } from "../parts/editor.ts";
import type { LazyModule } from "../parts/load.ts";
import { nonce } from "../parts/load.ts";
import type { Schema } from "../parts/schema.ts";
import { Schemas } from "../parts/schema.ts";
import { texts } from "../texts.ts";

const { code, div, p, section, span } = tags;
const schemas = new Map<string, Promise<Schemas | undefined>>();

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
