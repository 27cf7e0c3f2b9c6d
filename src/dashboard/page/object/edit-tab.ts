/**
 * The YAML tab on the detail page of an object (`subject`). The manifest updates live until the user edits it. Saving
 * first shows the diff from a server-side dry run, and preserves concurrent changes.
 */
import { h } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { KubeObject } from "#kube/kinds/object.ts";
import { describeDifference } from "#ops/undo/object-changes.ts";
import { hasCode, requestJson, withQuery } from "../api/connection.ts";
import { pathOf } from "../api/kinds.ts";
import { useCanI } from "../api/permissions.ts";
import { renderDiff } from "../history/diff.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { useLazyModule } from "../parts/load.ts";
import { useTask } from "../state.ts";
import { texts } from "../texts.ts";
import { actionButton, showToast, emptyState, errorAlert, notice } from "../widgets.ts";
import { Confirmation } from "./confirmation.ts";
import { ManifestEditor, useDraft } from "./manifest-editor.ts";
import { merge } from "./merge.ts";
import { writeOptions } from "./operations.ts";
import type { Subject } from "./subject.ts";

const { div, span } = tags;
const strings = texts.editor;
const maxAttempts = 5;

interface Review {
  lines: string[];
  conflicts: string[];
}

export function EditTab({ subject }: { subject: Subject }): View | undefined {
  const { kind, namespace, name, object, isDeleted } = subject;
  const { value: editorModule, error } = useLazyModule("editor");
  const [draft, setDraft] = useDraft<{ base: string; text: string }>(`${kind.id}/${namespace}/${name}`);
  const [isHidden, setHidden] = useState(kind.id === "secrets");
  const [review, setReview] = useState<Review | undefined>(undefined);
  const task = useTask();
  const canI = useCanI();
  const current = useMemo(() => editorModule?.toYaml(object) ?? "", [editorModule, object]);
  if (object.metadata.name === undefined && draft === undefined) return undefined;
  if (isHidden)
    return notice(
      texts.secret.hidden,
      actionButton(texts.secret.showAll, () => setHidden(false)),
    );
  if (editorModule === undefined) return errorAlert(error) ?? emptyState(texts.loading);

  const parseSingleObject = (text: string): KubeObject => {
    const [first, ...more] = editorModule.fromYaml(text);
    if (more.length > 0) throw new Error(strings.onlyOne);
    return first!;
  };
  const edit = () => ({ base: parseSingleObject(draft!.base), edited: parseSingleObject(draft!.text) });
  const finish = (): void => {
    setDraft(undefined);
    showToast(strings.saved(name));
  };
  async function save(): Promise<void> {
    const outcome = await saveOrDryRun(subject, edit(), review!.conflicts);
    if (outcome === undefined) return finish();
    setReview(outcome);
    throw new Error(strings.changedAgain);
  }
  const onEdit = (text: string): void => {
    const base = draft?.base ?? current;
    setDraft(text === base ? undefined : { base, text });
  };
  const isReadOnly = !kind.verbs.includes("update") || !canI("update", kind.id, namespace, name);
  return div(
    ".stack.filling",
    div(
      ".tools",
      draft &&
        !isDeleted &&
        actionButton(
          strings.review,
          () => task.run(async () => setReview(await saveOrDryRun(subject, edit()))),
          "primary",
        ),
      draft &&
        isDeleted &&
        canI("create", kind.id, namespace) &&
        actionButton(
          strings.createAgain,
          () => task.run(() => recreate(subject, parseSingleObject(draft.text)).then(finish)),
          "primary",
        ),
      draft && actionButton(strings.discard, () => task.run(async () => setDraft(undefined))),
      span(
        ".hint",
        draft
          ? isDeleted
            ? strings.goneWhileEdited
            : strings.unsaved
          : isReadOnly
            ? strings.readOnly
            : strings.following,
      ),
    ),
    draft && errorAlert(task.error),
    h(ManifestEditor, { editorModule, text: draft?.text ?? current, isReadOnly, onEdit }),
    review &&
      h(
        Confirmation,
        { subject, verb: strings.save, onConfirm: save, onClose: () => setReview(undefined) },
        review.conflicts.length > 0 && notice(strings.conflicts(review.conflicts)),
        review.lines.length === 0 ? emptyState(strings.noDifference) : renderDiff(review.lines),
      ),
  );
}

/**
 * Saves the edit and resolves with undefined if the user has seen all conflicts. If `seenConflicts` is missing or there
 * are new conflicts, it does a dry run instead and resolves with the result to review.
 */
async function saveOrDryRun(
  { kind, namespace, name }: Subject,
  { base, edited }: { base: KubeObject; edited: KubeObject },
  seenConflicts?: readonly string[],
): Promise<Review | undefined> {
  const path = pathOf(kind, namespace, name);
  for (let attempt = 1; ; attempt++) {
    const current = await requestJson<KubeObject>(path);
    const { value, conflicts } = merge(base, edited, current);
    const isConfirmed =
      seenConflicts !== undefined && conflicts.every((each) => seenConflicts.includes(each));
    const query = { ...writeOptions, fieldValidation: "Strict", dryRun: isConfirmed ? undefined : "All" };
    const body = {
      ...value,
      metadata: { ...value.metadata, resourceVersion: current.metadata.resourceVersion },
    };
    try {
      const stored = await requestJson<KubeObject>(withQuery(path, query), { method: "PUT", body });
      return isConfirmed ? undefined : { conflicts, lines: describeDifference(current, stored) };
    } catch (error) {
      if (!hasCode(error, 409) || attempt === maxAttempts) throw error;
    }
  }
}

function recreate(
  { kind, namespace }: Subject,
  { status: _status, metadata, ...rest }: KubeObject,
): Promise<unknown> {
  const { name, labels, annotations } = metadata;
  const body = { ...rest, metadata: { name, labels, annotations } };
  return requestJson(withQuery(pathOf(kind, namespace), { ...writeOptions, fieldValidation: "Strict" }), {
    body,
  });
}
