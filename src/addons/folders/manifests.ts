/**
 * Applies the files of a node's manifest folder. It reads and orders objects as a custom add-on does, but stores no
 * add-on: that would delete the objects that a file no longer has. Nothing here deletes an object.
 */
import { hash } from "node:crypto";
import { open } from "node:fs/promises";
import { parseManifests } from "#addons/installer/documents.ts";
import { manifestExtension, maxManifestBytes } from "#addons/installer/source.ts";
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
import type { ApiClient } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { decodeText } from "#kube/yaml/source.ts";
import { errorCode, errorMessage } from "#lib/base/errors.ts";
import { stampOf } from "./scan.ts";
import { endingOf, losesContent } from "./truncation.ts";
import type { Ending } from "./truncation.ts";
import { extendHistory, historyAnnotation, historyOf, judgeVersion } from "./versions.ts";
import type { FileProblem } from "./watcher.ts";

interface Entry {
  path: string;
  object: KubeObject;
  ending: Ending;
}

interface Pass {
  api: DynamicClient;
  dryRun: DynamicClient;
  seen: Record<string, string>;
  /** The first definition of each object. */
  definitions: Map<string, { path: string; digest: string }>;
}

const fieldManager = "trivet-manifests";

/** `files` has the stamp of each path. Updates `seen`, which has the digest of this node's copy of each object. */
export async function applyManifests(
  client: ApiClient,
  files: Readonly<Record<string, string>>,
  seen: Record<string, string>,
): Promise<FileProblem[]> {
  const problems: FileProblem[] = [];
  const entries = new Map<KubeObject, Entry>();
  for (const [path, stamp] of Object.entries(files))
    try {
      for (const entry of await readEntries(path, stamp)) entries.set(entry.object, entry);
    } catch (error) {
      problems.push({ path, message: errorMessage(error), isFinal: errorCode(error) === undefined });
    }
  const definitions: Pass["definitions"] = new Map();
  for (const stage of groupIntoStages([...entries.keys()])) {
    // New clients discover the CRDs of the earlier stages.
    const api = new DynamicClient(client, { fieldManager });
    const dryRun = new DynamicClient(client, { fieldManager, dryRun: true });
    for (const entry of stage.map((object) => entries.get(object)!)) {
      const report = (message: string, isFinal: boolean): void =>
        void problems.push({ path: entry.path, message: `${titleOf(entry.object)}: ${message}`, isFinal });
      try {
        const refusal = await applyEntry({ api, dryRun, seen, definitions }, entry);
        if (refusal !== undefined) report(refusal, true);
      } catch (error) {
        report(`${error instanceof PendingError ? "waiting for " : ""}${errorMessage(error)}`, false);
      }
    }
  }
  return problems;
}

async function readEntries(path: string, stamp: string): Promise<Entry[]> {
  if (!manifestExtension.test(path)) throw new Error("the name does not end in .yaml, .yml or .json");
  await using file = await open(path);
  if ((await file.stat()).size > maxManifestBytes) throw new Error("the file is too large for a manifest");
  const bytes = await file.readFile();
  // The watcher sees this change too, and waits until the file has settled again.
  if (stampOf(await file.stat()) !== stamp) return [];
  const objects = parseManifests(bytes, "invalid manifest");
  if (objects.length === 0) throw new Error("the file has no Kubernetes objects");
  const ending = endingOf(path, decodeText(bytes));
  return objects.map((object) => ({ path, object, ending: object === objects.at(-1) ? ending : "complete" }));
}

/** Returns why the object is not applied, if only a change of its file can resolve that. */
async function applyEntry(pass: Pass, { path, object: input, ending }: Entry): Promise<string | undefined> {
  const { api, seen } = pass;
  const { namespace, ...metadata } = input.metadata;
  const scope = (await api.requireResource(input)).namespaced && { namespace: namespace || "default" };
  const object = { ...input, metadata: { ...metadata, ...scope } };
  const [key, digest] = [keyOf(object), hash("sha256", JSON.stringify(object)).slice(0, 10)];
  const first = pass.definitions.getOrInsert(key, { path, digest });
  if (first.digest !== digest) return `the object is already defined in ${first.path}`;

  const live = await api.get(referenceTo(object));
  // A Job that has run and was then deleted must not run at each start.
  if (live === undefined && isJob(object) && seen[key] === digest) return undefined;
  if (live?.metadata.deletionTimestamp !== undefined) throw deletionPendingError(live);
  // The add-on would revert every change.
  if (live?.metadata.labels?.[ownerLabel] !== undefined) {
    if (acceptsExisting(object)) return undefined;
    throw new Error(ownershipConflictMessage(live));
  }
  const history = historyOf(live);
  const verdict = judgeVersion(digest, history, seen[key]);
  if (verdict === "apply") {
    const annotations = { ...metadata.annotations, [historyAnnotation]: extendHistory(history, digest) };
    // Without the precondition, two nodes could each drop the other's version from the history.
    const precondition = live && { resourceVersion: live.metadata.resourceVersion! };
    const desired = { ...object, metadata: { ...object.metadata, annotations, ...precondition } };
    if (live !== undefined && ending !== "complete")
      if (ending === "mid-line" || losesContent(live, await pass.dryRun.apply(desired, live), fieldManager))
        return 'the file may be incomplete, so its last object is not changed; if it is complete, end it with a line "---"';
    await api.apply(desired, live);
  }
  seen[key] = digest;
  return verdict === "superseded" ? "another node has applied a later version; update this copy" : undefined;
}
