/** Lists, enables and disables add-ons for the CLI, through the local node's management API (/trivet/v1/). */
import * as v from "valibot";
import { queryManagement } from "./management-client.ts";

const encodedAddon = v.object({
  name: v.string(),
  description: v.string(),
  enabled: v.boolean(),
  running: v.boolean(),
  /** The last error on this node, or "" if there is none. The previous release sends and reads this name. */
  trouble: v.string(),
  /** Only custom add-ons have an origin. */
  origin: v.optional(v.string()),
  waitsFor: v.optional(v.string()),
});
type EncodedAddon = v.InferOutput<typeof encodedAddon>;
const response = v.object({ addons: v.array(encodedAddon), nextSteps: v.optional(v.array(v.string())) });

export type ListedAddon = Omit<EncodedAddon, "trouble"> & { error?: string };

/** An add-on may have to download a binary. */
const toggleTimeoutMs = 300_000;

export async function listAddons(dataDir: string, timeoutMs?: number): Promise<ListedAddon[]> {
  return (await queryManagement(response, dataDir, "GET", "addons", undefined, timeoutMs)).addons.map(
    decodeAddon,
  );
}

/** Returns an add-on as `trivet addons --format json` prints it. */
export function encodeAddon({ error = "", ...addon }: ListedAddon): EncodedAddon {
  return { ...addon, trouble: error };
}

/** The change applies to the cluster even if it fails on this node, which then retries. */
export async function toggleAddons(dataDir: string, change: { enable?: string[]; disable?: string[] }) {
  const result = await queryManagement(response, dataDir, "POST", "addons", change, toggleTimeoutMs);
  const changed = result.addons
    .map(decodeAddon)
    .filter(({ name }) => Object.values(change).flat().includes(name));
  const failures = changed.flatMap(({ name, error }) =>
    error ? `${name}: ${error} (this node keeps retrying)` : [],
  );
  return { changed, failures, nextSteps: result.nextSteps ?? [] };
}

function decodeAddon({ trouble, ...addon }: EncodedAddon): ListedAddon {
  return trouble === "" ? addon : { ...addon, error: trouble };
}
