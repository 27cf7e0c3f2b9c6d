/**
 * Implements the `custom-addons` key of the configuration file: the declarative form of `trivet enable ./directory` and
 * `trivet enable CHART`, keyed by add-on name. `facts` lists the desired add-ons, each with a hash to detect changes.
 * `send` applies the differences.
 */
import { hash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { isAbsolute } from "node:path";
import { deeplySorted } from "#lib/base/json.ts";
import { MissingFileError } from "#kube/config-file/input-file.ts";
import { digestOf } from "#ops/config/input-files.ts";
import { groupOf } from "#ops/setup/group.ts";
import { listFilesRecursively } from "./source.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import type { Settings } from "#ops/config/settings.ts";
import type { CustomAddonPlan } from "./enable.ts";

export const customAddons = groupOf(
  "custom-addons",
  (addons = {}, { context, dataDir, timeoutMs, warn }) => ({
    facts: Object.entries(addons).map(([id, addon]) => {
      const { source = "", version, values = [] } = addon;
      const digest = digestOf([deeplySorted(addon), [source, ...values].filter(isAbsolute).map(fileHashes)]);
      return { id, text: `${id} from ${source}${version ? ` ${version}` : ""}`, digest };
    }),
    dependsOn: /^addons$/,
    async preview({ set, removed }) {
      let hasChanges = removed.length > 0;
      for (const { id: name } of set)
        if (hasChanges) warn(`custom add-on ${name} is not checked, because it may need an earlier change`);
        else hasChanges = (await planEntry(context, dataDir, name, addons)).changes.length > 0;
    },
    async send({ set, removed }) {
      const { disableCustomAddon } = await import("./disable.ts");
      for (const { id } of removed.toReversed())
        await disableCustomAddon(context, dataDir, id, { timeoutMs });
      // Install sequentially, because an add-on may need the CRDs of an earlier one.
      for (const { id: name } of set) {
        const plan = await planEntry(context, dataDir, name, addons);
        if (plan.changes.length > 0) await plan.apply(timeoutMs);
      }
    },
  }),
);

async function planEntry(
  context: OperationContext,
  dataDir: string,
  name: string,
  addons: NonNullable<Settings["custom-addons"]>,
): Promise<CustomAddonPlan> {
  const { source = "", "plain-http": plainHttp, ...rest } = addons[name] ?? {};
  return (await import("./enable.ts")).planCustomAddon(context, dataDir, {
    // An entry declares all values, so removing its last one must not bring back the stored ones.
    set: [],
    ...rest,
    name,
    source,
    plainHttp,
  });
}

function fileHashes(path: string): string[][] {
  if (!existsSync(path)) throw new MissingFileError(`${path} does not exist`);
  return listFilesRecursively(path).map((file) => [file, hash("sha256", readFileSync(file))]);
}
