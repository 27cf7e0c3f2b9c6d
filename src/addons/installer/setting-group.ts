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

export const customAddons = groupOf("custom-addons", (addons = {}, { context, dataDir, timeoutMs }) => ({
  facts: Object.entries(addons).map(([id, addon]) => {
    const { source = "", version, values = [] } = addon;
    const digest = digestOf([deeplySorted(addon), [source, ...values].filter(isAbsolute).map(fileHashes)]);
    return { id, text: `${id} from ${source}${version ? ` ${version}` : ""}`, digest };
  }),
  async send({ set, removed }) {
    const { disableCustomAddon } = await import("./disable.ts");
    const { planCustomAddon } = await import("./enable.ts");
    for (const { id } of removed.toReversed()) await disableCustomAddon(context, dataDir, id, { timeoutMs });
    // Install sequentially, because an add-on may need the CRDs of an earlier one.
    for (const { id: name } of set) {
      const { source = "", "plain-http": plainHttp, ...rest } = addons[name] ?? {};
      const plan = await planCustomAddon(context, dataDir, { ...rest, name, source, plainHttp });
      if (plan.changes.length > 0) await plan.apply(timeoutMs);
    }
  },
}));

function fileHashes(path: string): string[][] {
  if (!existsSync(path)) throw new MissingFileError(`${path} does not exist`);
  return listFilesRecursively(path).map((file) => [file, hash("sha256", readFileSync(file))]);
}
