/**
 * The YAML tab on the detail page of an object (`subject`). The manifest updates live until the user edits it. Saving
 * first shows the diff from a server-side dry run, and writes only over the version that the diff was made from.
 */
import { h } from "preact";
import { useMemo, useState } from "preact/hooks";
import { equalJson } from "#lib/base/json.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { describeDifference } from "#ops/undo/object-changes.ts";
import { hasCode, requestJson, withQuery } from "../api/connection.ts";
import { useDraft } from "../api/drafts.ts";
import { pathOf, typeOf } from "../api/kinds.ts";
import { useCanI } from "../api/permissions.ts";
import { renderDiff } from "../history/diff.ts";
import { UndoDialog } from "../history/undo-dialog.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { useLazyModule } from "../parts/load.ts";
import { useTask } from "../state.ts";
import { texts } from "../texts.ts";
import { actionButton, showToast, emptyState, errorAlert, notice } from "../widgets.ts";
import { Confirmation } from "./confirmation.ts";
import { ManifestEditor } from "./manifest-editor.ts";
import { merge } from "./merge.ts";
import { writeOptions } from "./operations.ts";
import type { Subject } from "./subject.ts";

const { div, span } = tags;
const strings = texts.editor;
const maxAttempts = 5;

interface Review {
  /** The version from which `lines` was computed. */
  current: KubeObject;
  lines: string[];
  conflicts: string[];
}

export function EditTab({ subject }: { subject: Subject }): View | undefined {
  const { kind, namespace, name, object, isDeleted } = subject;
  const { value: editorModule, error } = useLazyModule("editor");
  const [draft, setDraft] = useDraft<{ base: string; text: string }>(`${kind.id}/${namespace}/${name}`);
  const [isHidden, setHidden] = useState(kind.id === "secrets");
  const [review, setReview] = useState<Review | undefined>(undefined);
  const [isUndeleting, setUndeleting] = useState(false);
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
  async function save(): Promise<void> {
    const outcome = await saveOrDryRun(subject, edit(), review!.current);
    // Without a diff, the object already has the edit, as after a write whose response was lost.
    if (outcome !== undefined && outcome.lines.length > 0) {
      setReview(outcome);
      throw new Error(strings.changedAgain);
    }
    setDraft(undefined);
    showToast(strings.saved(name));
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
        actionButton(texts.history.undelete, () => setUndeleting(true), "primary"),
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
    isUndeleting &&
      h(UndoDialog, {
        request: { type: typeOf(kind), namespace, name },
        onClose: () => setUndeleting(false),
      }),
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
 * Saves the edit and resolves with undefined if the object is still as `reviewed`. Otherwise, it does a dry run and
 * resolves with the result to review.
 */
async function saveOrDryRun(
  { kind, namespace, name }: Subject,
  { base, edited }: { base: KubeObject; edited: KubeObject },
  reviewed?: KubeObject,
): Promise<Review | undefined> {
  const path = pathOf(kind, namespace, name);
  // Controllers keep writing the status, which matters only to an edit that changes it.
  const editsStatus = !equalJson(base["status"], edited["status"]);
  const contentOf = ({ status, metadata, ...rest }: KubeObject) => ({
    ...rest,
    metadata: { ...metadata, resourceVersion: "", generation: 0, managedFields: [] },
    status: editsStatus && status,
  });
  for (let attempt = 1; ; attempt++) {
    const current = await requestJson<KubeObject>(path);
    const { value, conflicts } = merge(base, edited, current);
    const isConfirmed = reviewed !== undefined && equalJson(contentOf(reviewed), contentOf(current));
    const query = { ...writeOptions, fieldValidation: "Strict", dryRun: isConfirmed ? undefined : "All" };
    const body = {
      ...value,
      metadata: { ...value.metadata, resourceVersion: current.metadata.resourceVersion },
    };
    try {
      const stored = await requestJson<KubeObject>(withQuery(path, query), { method: "PUT", body });
      return isConfirmed ? undefined : { current, conflicts, lines: describeDifference(current, stored) };
    } catch (error) {
      if (!hasCode(error, 409) || attempt === maxAttempts) throw error;
    }
  }
}
