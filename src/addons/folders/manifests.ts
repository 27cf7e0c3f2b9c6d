/**
 * Applies the files of a node's manifest folder. It reads and orders objects as a custom add-on does, but stores no
 * add-on: that would delete the objects that a file no longer has. Nothing here deletes an object.
 */
import { hash } from "node:crypto";
import { open } from "node:fs/promises";
import { parseManifests } from "#addons/installer/documents.ts";
import { findCrdSpec } from "#addons/installer/preflight.ts";
import { manifestExtension, maxManifestBytes } from "#addons/installer/source.ts";
import { explainUnservedKind } from "#addons/installer/unserved-kind.ts";
import { deletionPendingError } from "#addons/manager/custom/removal.ts";
import { DynamicClient, PendingError } from "#addons/manager/custom/dynamic-client.ts";
import {
  acceptsExisting,
  groupIntoStages,
  isJob,
  keyOf,
  ownerLabel,
  ownershipConflictMessage,
  referenceTo,
  titleOf,
} from "#addons/manager/custom/manifest.ts";
import type { FolderRecords } from "#cluster/state/folder-records.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { errorCode, errorMessage } from "#lib/base/errors.ts";
import { equalJson } from "#lib/base/json.ts";
import { applyObject, fieldManager } from "./apply.ts";
import { stampOf } from "./scan.ts";
import { annotationsFor, historyOf, historyWith, mergeHistories, noHistory } from "./versions.ts";
import type { FileProblem } from "./watcher.ts";

type Memory = Pick<FolderRecords, "objects" | "histories">;

interface Pass {
  api: DynamicClient;
  memory: Memory;
  /** The objects of all files. */
  inputs: readonly KubeObject[];
  /** The definition of each object that applies. */
  definitions: Map<string, { path: string; digest: string }>;
}

/** `files` has the stamp of each path. Updates `memory`. */
export async function applyManifests(
  client: ApiClient,
  files: Readonly<Record<string, string>>,
  memory: Memory,
): Promise<FileProblem[]> {
  const problems: FileProblem[] = [];
  const paths = new Map<KubeObject, string>();
  for (const [path, stamp] of Object.entries(files))
    try {
      for (const object of lastDefinitionsFirst(await readObjects(path, stamp))) paths.set(object, path);
    } catch (error) {
      problems.push({ path, message: errorMessage(error), isFinal: errorCode(error) === undefined });
    }
  const inputs = [...paths.keys()];
  const definitions: Pass["definitions"] = new Map();
  for (const stage of groupIntoStages(inputs)) {
    // A new client discovers the CRDs of the earlier stages.
    const api = new DynamicClient(client, { fieldManager });
    for (const object of stage) {
      const path = paths.get(object)!;
      const report = (message: string, isFinal: boolean): void =>
        void problems.push({ path, message: `${titleOf(object)}: ${message}`, isFinal });
      try {
        const refusal = await applyInput({ api, memory, inputs, definitions }, path, object);
        if (refusal !== undefined) report(refusal, true);
      } catch (error) {
        report(`${error instanceof PendingError ? "waiting for " : ""}${errorMessage(error)}`, false);
      }
    }
  }
  return problems;
}

async function readObjects(path: string, stamp: string): Promise<KubeObject[]> {
  if (!manifestExtension.test(path)) throw new Error("the name does not end in .yaml, .yml or .json");
  await using file = await open(path);
  if ((await file.stat()).size > maxManifestBytes) throw new Error("the file is too large for a manifest");
  const bytes = await file.readFile();
  // The watcher sees this change too, and waits until the file has settled again.
  if (stampOf(await file.stat()) !== stamp) return [];
  return parseManifests(bytes, "invalid manifest");
}

/** As with kubectl, a file's last definition of an object applies. The others follow it, to be reported. */
function lastDefinitionsFirst(objects: readonly KubeObject[]): KubeObject[] {
  return [...Map.groupBy(objects, keyOf).values()].flatMap((definitions) => definitions.toReversed());
}

/** Returns why the object is not applied, if only a change of its file can resolve that. */
async function applyInput(pass: Pass, path: string, input: KubeObject): Promise<string | undefined> {
  const { api, memory } = pass;
  // The node keeps trying, because the CRD may still be installed.
  if ((await api.resourceOf(input)) === undefined && findCrdSpec(input, pass.inputs) === undefined)
    throw new Error(await explainUnservedKind(api, input));
  const { namespace, ...metadata } = input.metadata;
  const scope = (await api.requireResource(input)).namespaced && { namespace: namespace || "default" };
  const object = { ...input, metadata: { ...metadata, ...scope } };
  const [key, digest] = [keyOf(object), hash("sha256", JSON.stringify(object)).slice(0, 10)];
  const used = pass.definitions.getOrInsert(key, { path, digest });
  if (used.digest !== digest)
    return `the object is defined twice, and only its last definition in ${used.path} applies`;

  const live = await api.get(referenceTo(object));
  // A Job that has run and was then deleted must not run at each start.
  if (live === undefined && isJob(object) && memory.objects[key] === digest) return undefined;
  if (live?.metadata.deletionTimestamp !== undefined) throw deletionPendingError(live);
  // The add-on would revert every change.
  if (live?.metadata.labels?.[ownerLabel] !== undefined) {
    if (acceptsExisting(object)) return undefined;
    throw new Error(ownershipConflictMessage(live));
  }
  // Remembered before the write: if an immutable field makes that fail, the user deletes the object next.
  const known = (memory.histories[key] = mergeHistories(historyOf(live), memory.histories[key] ?? noHistory));
  const history = historyWith(digest, known, memory.objects[key]);
  if (history !== undefined && !equalJson(history, historyOf(live))) {
    const annotations = { ...metadata.annotations, ...annotationsFor(history) };
    // Without the precondition, two nodes could each drop the other's version from the history.
    const precondition = live && { resourceVersion: live.metadata.resourceVersion! };
    await applyObject(
      api,
      { ...object, metadata: { ...object.metadata, annotations, ...precondition } },
      live,
    );
    memory.histories[key] = history;
  }
  memory.objects[key] = digest;
  return history === undefined ? "another node has applied a later version; update this copy" : undefined;
}
