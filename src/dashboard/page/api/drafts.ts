/** The user's unsaved manifests. They survive navigation, the end of a session and a reload. */
import { Store, useStore } from "../state.ts";
import { loadEncrypted, saveEncrypted, storedNames } from "./encrypted-storage.ts";

/** The name of the Create page's draft. The others are named "KIND-ID/NAMESPACE/NAME". */
export const newObjectsDraft = "new";
export const drafts = new Store<ReadonlyMap<string, unknown>>(new Map());

const storagePrefix = "draft ";

export function useDraft<T>(name: string): [T | undefined, (draft: T | undefined) => void] {
  return [useStore(drafts).get(name) as T | undefined, (draft) => setDraft(name, draft)];
}

export async function loadDrafts(): Promise<void> {
  const loaded = new Map<string, unknown>();
  for (const name of storedNames().filter((each) => each.startsWith(storagePrefix))) {
    const text = await loadEncrypted(name);
    if (text !== undefined) loaded.set(name.slice(storagePrefix.length), JSON.parse(text));
  }
  drafts.set(loaded);
}

/** Stores the drafts again, after the storage was cleared. */
export function storeDrafts(): void {
  for (const [name, draft] of drafts.value) setDraft(name, draft);
}

export function discardDrafts(): void {
  for (const name of drafts.value.keys()) setDraft(name, undefined);
}

function setDraft(name: string, draft: unknown): void {
  const next = new Map(drafts.value);
  if (draft === undefined) next.delete(name);
  else next.set(name, draft);
  drafts.set(next);
  void saveEncrypted(storagePrefix + name, draft === undefined ? undefined : JSON.stringify(draft));
}
