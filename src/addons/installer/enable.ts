/**
 * Implements `trivet enable ./directory` and `trivet enable CHART`, which install a user's manifests or Helm chart as a
 * custom add-on. The CLI renders and validates the objects, stores them in a Secret, and waits for the leader to apply
 * them.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DynamicClient } from "#addons/manager/custom/dynamic-client.ts";
import { hooksForEvent } from "#addons/manager/custom/hooks.ts";
import { hookEventsOf, isNamespace, keyOf, titleOf } from "#addons/manager/custom/manifest.ts";
import { decodeRecord } from "#addons/manager/custom/record.ts";
import type { AddonSpec, RecordSecret } from "#addons/manager/custom/record.ts";
import {
  decodeObjects,
  encodeObjects,
  readSecret,
  storeDesiredState,
} from "#addons/manager/custom/storage.ts";
import { equalJson } from "#lib/base/json.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import { kubeconfigPath } from "#lib/host/paths.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { listAddons } from "#ops/admin-client/addons.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import { representsData } from "#ops/undo/plan/data-graph.ts";
import { openSource } from "./open.ts";
import { reportKeptObjects, waitUntilReconciled } from "./outcome.ts";
import { normalizeObjects, preflight } from "./preflight.ts";
import type { AddonSource, OpenedSource } from "./source.ts";
import { decodeValues, droppedKeys, encodeValues } from "./values.ts";
import type { ChartValues } from "./values.ts";

export interface CustomAddonPlan {
  name: string;
  /** One line per change. Empty if the add-on is already up to date. */
  changes: string[];
  apply(timeoutMs: number): Promise<void>;
}

/** Computes the changes without modifying the cluster. Throws if the add-on cannot be enabled. */
export async function planCustomAddon(
  context: OperationContext,
  dataDir: string,
  source: AddonSource,
): Promise<CustomAddonPlan> {
  const builtIn = (await listAddons(dataDir))
    .filter((each) => each.origin === undefined)
    .map((each) => each.name);
  const tempDir = mkdtempSync(join(tmpdir(), "trivet-addon-"));
  // The directory can contain Secrets, so remove it on a signal too.
  const onSignal = (signal: NodeJS.Signals): void => {
    rmSync(tempDir, { recursive: true, force: true });
    process.kill(process.pid, signal);
  };
  process.once("SIGINT", onSignal).once("SIGTERM", onSignal);
  try {
    const opened = await openSource(context, source, tempDir);
    const name = source.name ?? (opened.defaultName.toLowerCase().match(/[a-z0-9]+/g) ?? []).join("-");
    // Helm limits a release name to 53 characters.
    requireDnsLabel(name, 53, "--name");
    if (builtIn.includes(name))
      throw new Error(`"${name}" is a built-in add-on: choose another name with --name`);
    if (source.namespace !== undefined) requireDnsLabel(source.namespace, 63, "--namespace");
    const { baseSecret, spec, objects, values, changes } = await withAdminClient(dataDir, (client) =>
      prepare(
        { api: new DynamicClient(client, { dryRun: true }), kubeconfig: kubeconfigPath(dataDir) },
        name,
        source,
        opened,
      ),
    );
    const encodedValues = encodeValues(values);
    const desiredState = {
      spec,
      objects: encodeObjects(objects, encodedValues.length),
      values: encodedValues,
    };
    const desired = new Set(objects.map(keyOf));
    const obsolete = (baseSecret ? decodeRecord(baseSecret).status.inventory : []).filter(
      (each) => !desired.has(keyOf(each)),
    );
    const apply = (timeoutMs: number) =>
      withAdminClient(dataDir, async (client) => {
        await storeDesiredState(client, name, baseSecret, desiredState);
        await waitUntilReconciled(context, client, { name, spec }, timeoutMs);
        await reportKeptObjects(context, client, name, obsolete);
      });
    return { name, changes, apply };
  } finally {
    process.off("SIGINT", onSignal).off("SIGTERM", onSignal);
    rmSync(tempDir, { recursive: true, force: true });
  }
}

async function prepare(
  cluster: { api: DynamicClient; kubeconfig: string },
  name: string,
  source: AddonSource,
  opened: OpenedSource,
): Promise<{
  baseSecret: RecordSecret | undefined;
  spec: AddonSpec;
  objects: KubeObject[];
  values: ChartValues;
  changes: string[];
}> {
  const { api } = cluster;
  const { origin, description } = opened;
  const baseSecret = await readSecret(api.client, name);
  const old = baseSecret && decodeRecord(baseSecret);
  if (old !== undefined && old.spec.origin !== origin && source.name === undefined)
    throw new Error(
      `add-on "${name}" was installed from ${old.spec.origin}: use "--name ${name}" to replace it, or another name to keep both`,
    );
  const namespace = source.namespace ?? old?.spec.namespace ?? "default";
  const storedValues = decodeValues(old?.spec.operation === "delete" ? undefined : baseSecret);
  const values = opened.values ?? storedValues;
  const digest = opened.digestWith(values);
  const desiredFields = { origin, description, namespace, digest, runsHooks: source.hooks ?? true };
  const before = baseSecret && old?.spec.operation !== "delete" ? decodeObjects(baseSecret) : [];
  if (old !== undefined && before.length > 0 && equalJson(old.spec, { ...old.spec, ...desiredFields })) {
    const isApplied = old.status.appliedRevision === old.spec.revision;
    // Create a new revision only after a failure, so that a hook that is still running is not restarted.
    const revision = old.spec.revision + Number(!isApplied && old.status.error !== undefined);
    return {
      baseSecret,
      spec: { ...old.spec, revision },
      objects: before,
      values,
      changes: isApplied ? [] : ["finish applying the stored revision"],
    };
  }
  const { appliedRevision = 0, inventory = [] } = old?.status ?? {};
  const isUpgrade = before.length > 0 && appliedRevision > 0;
  const rendered = await opened.render({ name, namespace, isUpgrade, values }, cluster);
  if (rendered.length === 0) throw new Error(`${origin} has no Kubernetes objects`);
  const objects = await normalizeObjects(api, rendered, { name, namespace });
  const reused = await preflight(api, objects, { name, inventory });
  const spec = {
    ...desiredFields,
    revision: (old?.spec.revision ?? 0) + 1,
    operation: isUpgrade ? "upgrade" : "install",
  } as const;
  return {
    baseSecret,
    spec,
    objects,
    values,
    changes: [
      ...droppedKeys(storedValues, values).map((key) => `reset the value ${key}`),
      ...objectChanges(before, objects, reused),
      ...hookRuns(objects, spec),
    ],
  };
}

function objectChanges(
  before: readonly KubeObject[],
  after: readonly KubeObject[],
  reused: ReadonlySet<string>,
): string[] {
  const byKey = (objects: readonly KubeObject[]) =>
    new Map(objects.filter((each) => hookEventsOf(each).length === 0).map((each) => [keyOf(each), each]));
  const [old, desired] = [byKey(before), byKey(after)];
  return [...new Map([...old, ...desired])].flatMap(([key, object]) => {
    if (!desired.has(key)) return [`${representsData(object) ? "keep" : "remove"} ${titleOf(object)}`];
    if (!old.has(key))
      return [`${isNamespace(object) || reused.has(key) ? "use" : "add"} ${titleOf(object)}`];
    return reused.has(key) || equalJson(old.get(key), object) ? [] : [`change ${titleOf(object)}`];
  });
}

function hookRuns(objects: readonly KubeObject[], { operation, runsHooks }: AddonSpec): string[] {
  return [`pre-${operation}`, `post-${operation}`].flatMap((event) =>
    hooksForEvent(event, objects).map(
      (hook) => `${runsHooks ? "run" : "skip"} ${event} hook ${titleOf(hook)}`,
    ),
  );
}

function requireDnsLabel(text: string, maxLength: number, flag: string): void {
  if (text.length > maxLength || !/^[a-z0-9]([-a-z0-9]*[a-z0-9])?$/.test(text))
    throw new Error(
      `"${text}" is not a valid name: set ${flag} to at most ${maxLength} lower-case letters, digits and "-"`,
    );
}
