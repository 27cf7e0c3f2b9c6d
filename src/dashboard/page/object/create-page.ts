/**
 * The Create page, like `kubectl create -f`. It takes manifests from the editor, files or the clipboard, and shows a
 * result for each object.
 */
import { h } from "preact";
import { useRef, useState } from "preact/hooks";
import { errorMessage } from "#lib/base/errors.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { requestJson, withQuery } from "../api/connection.ts";
import { drafts, newObjectsDraft, useDraft } from "../api/drafts.ts";
import { discover, kindOf, pathOf } from "../api/kinds.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { useLazyModule } from "../parts/load.ts";
import { namespace, objectHref } from "../route.ts";
import { useStore, useTask } from "../state.ts";
import { texts } from "../texts.ts";
import { actionButton, emptyState, errorAlert, Heading, pill } from "../widgets.ts";
import { ManifestEditor } from "./manifest-editor.ts";
import { writeOptions } from "./operations.ts";

const { a, div, input, li, span, ul } = tags;
const strings = texts.create;
const maxInputBytes = 3 << 20;

interface Outcome {
  title: string;
  href?: string;
  error?: string;
}

export function CreatePage(): View {
  const { value: editorModule, error } = useLazyModule("editor");
  const [text = "", setText] = useDraft<string>(newObjectsDraft);
  const [outcomes, setOutcomes] = useState<Outcome[]>([]);
  const picker = useRef<HTMLInputElement>(null);
  const scope = useStore(namespace) || "default";
  const task = useTask();
  const add = async (sources: Blob[]): Promise<void> => {
    if (sources.reduce((sum, { size }) => sum + size, 0) > maxInputBytes) throw new Error(strings.tooLarge);
    const added = await Promise.all(
      sources.map(async (each) => editorModule!.decodeText(await each.bytes())),
    );
    setText(
      [text, ...added]
        .filter((each) => each.trim() !== "")
        .map((each) => `${each.trimEnd()}\n`)
        .join("---\n"),
    );
  };
  const paste = async (): Promise<void> => {
    const pasted = await Promise.try(() => navigator.clipboard.readText()).catch(() =>
      Promise.reject(new Error(strings.noClipboard)),
    );
    await add([new Blob([pasted])]);
  };
  const onFiles = (): void => {
    const files = [...(picker.current!.files ?? [])];
    picker.current!.value = "";
    task.run(() => add(files));
  };
  async function createAll(): Promise<void> {
    const all: Outcome[] = [];
    setOutcomes([]);
    for (const object of editorModule!.fromYaml(text)) {
      all.push(await create(object, scope));
      setOutcomes([...all]);
    }
    const wasEditedMeanwhile = drafts.value.get(newObjectsDraft) !== text;
    if (!wasEditedMeanwhile && all.every((each) => each.error === undefined)) setText(undefined);
  }
  return div(
    ".page.filling",
    h(
      Heading,
      { title: strings.title },
      span(".count", strings.into(scope)),
      editorModule &&
        div(
          ".tools",
          input({
            type: "file",
            ref: picker,
            hidden: true,
            multiple: true,
            accept: ".yaml,.yml,.json",
            onChange: onFiles,
          }),
          actionButton(strings.fromFile, () => picker.current!.click()),
          actionButton(strings.fromClipboard, () => task.run(paste)),
          actionButton(task.isBusy ? texts.working : strings.submit, () => task.run(createAll), "primary"),
        ),
    ),
    errorAlert(error ?? task.error),
    ul(
      { class: "outcomes", "aria-live": "polite" },
      outcomes.map(({ title, href, error: reason }) =>
        li(
          {},
          reason === undefined ? pill("good", strings.created) : pill("bad", strings.failed),
          " ",
          href === undefined ? title : a({ href }, title),
          reason && `: ${reason}`,
        ),
      ),
    ),
    editorModule
      ? h(ManifestEditor, {
          editorModule,
          text,
          isReadOnly: false,
          onEdit: (edited: string) => setText(edited || undefined),
        })
      : !error && emptyState(texts.loading),
  );
}

async function create(object: KubeObject, scope: string): Promise<Outcome> {
  try {
    // The object's CRD may have been created just before it.
    if (kindOf(object) === undefined) await discover();
    const kind = kindOf(object);
    if (kind === undefined) throw new Error(texts.list.unknownKind);
    const path = pathOf({ ...kind, apiVersion: object.apiVersion! }, object.metadata.namespace || scope);
    const { metadata } = await requestJson<KubeObject>(
      withQuery(path, { ...writeOptions, fieldValidation: "Strict" }),
      {
        body: object,
      },
    );
    return { title: `${object.kind} ${metadata.name}`, href: objectHref(kind.id, metadata) };
  } catch (error) {
    return { title: `${object.kind} ${object.metadata.name ?? ""}`, error: errorMessage(error) };
  }
}
