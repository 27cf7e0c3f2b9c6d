/**
 * Watches the Secrets that store custom add-ons (users' manifests or Helm charts), and runs their controller while this
 * node is the leader. It runs on each control-plane node of a cluster that has custom add-ons.
 */
import { errorMessage } from "#lib/base/errors.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { createInformer, dropManagedFields } from "#kube/client/informer.ts";
import { printPath } from "#kube/patch/apply/field-set.ts";
import { secrets } from "#kube/kinds/resources.ts";
import type { AddonState, CustomAddons } from "../host.ts";
import { CustomAddonController } from "./controller.ts";
import type { CustomAddonControllerOptions } from "./controller.ts";
import { titleOf } from "./manifest.ts";
import { isReconciled, nameOf, decodeRecord, recordSelection } from "./record.ts";
import type { InventoryEntry, RecordSecret } from "./record.ts";

export function watchCustomAddons(
  options: CustomAddonControllerOptions,
  backend: Pick<Backend, "onLeadership">,
): CustomAddons {
  const records = createInformer({
    ...options,
    ...recordSelection,
    resource: secrets,
    transform: withoutObjects,
  });
  let controller: CustomAddonController | undefined;
  let closing: Promise<unknown> = Promise.resolve();
  const stopController = (): void => {
    closing = Promise.all([closing, controller?.close()]).then(() => undefined);
    controller = undefined;
  };
  records.onChange((secret, old) => {
    if (secret?.data?.spec !== old?.data?.spec) controller?.enqueue(nameOf((secret ?? old)!));
  });
  const unsubscribe = backend.onLeadership(({ leading, term }) => {
    stopController();
    if (!leading) return;
    controller = new CustomAddonController(options, term);
    for (const secret of records.list()) controller.enqueue(nameOf(secret));
  });
  return {
    list: () =>
      records
        .list()
        .map(stateOf)
        .sort((a, b) => (a.name < b.name ? -1 : 1)),
    async close() {
      unsubscribe();
      records.stop();
      stopController();
      await closing;
    },
  };
}

function withoutObjects(secret: RecordSecret): RecordSecret {
  delete secret.data?.objects;
  delete secret.data?.values;
  return dropManagedFields(secret);
}

function describeFieldsLeftToOthers(entry: InventoryEntry): string[] {
  const [first, ...others] = entry.ceded ?? [];
  if (first === undefined) return [];
  const fields = printPath(first.path) + (others.length > 0 ? ` and ${others.length} more` : "");
  return [`${fields} of ${titleOf(entry)} is left to ${first.manager || "a writer that removes it"}`];
}

function stateOf(secret: RecordSecret): AddonState {
  const common = { name: nameOf(secret), requires: [] };
  try {
    const record = decodeRecord(secret);
    const { description, operation, origin } = record.spec;
    return {
      ...common,
      description,
      origin,
      enabled: operation !== "delete",
      running: isReconciled(record),
      error: record.status.error,
      waitsFor: record.status.waitsFor,
      notes: record.status.inventory.flatMap(describeFieldsLeftToOthers),
    };
  } catch (error) {
    return {
      ...common,
      description: "",
      origin: "",
      enabled: true,
      running: false,
      error: errorMessage(error),
    };
  }
}
