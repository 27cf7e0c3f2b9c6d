/** Chooses the version of the CNI specification. Plugins before 1.0, as in Ubuntu 22.04, support only `oldestSpecVersion`. */
import { join } from "node:path";
import * as v from "valibot";
import { parseJson } from "#lib/base/validate.ts";
import { findCniPlugins } from "#lib/host/paths.ts";
import { hostRunner } from "#network/kernel/tools.ts";

const preferred = "1.0.0";
export const oldestSpecVersion = "0.4.0";
const replySchema = v.object({ supportedVersions: v.array(v.string()) });
/** By directory. An entry stays valid, because updated plugins keep the older versions. */
const chosen = new Map<string, string>();

export async function specVersion(pluginDir: string | undefined = findCniPlugins()): Promise<string> {
  if (pluginDir === undefined) return preferred;
  if (!chosen.has(pluginDir)) {
    const supported = await supportedVersions(join(pluginDir, "bridge"));
    chosen.set(pluginDir, supported.includes(preferred) ? preferred : oldestSpecVersion);
  }
  return chosen.get(pluginDir)!;
}

/** Oldest first. */
export async function supportedVersions(plugin: string): Promise<string[]> {
  const reply = await hostRunner(plugin, [], { env: { CNI_COMMAND: "VERSION" } });
  return parseJson(replySchema, reply, `the output of ${plugin}`).supportedVersions;
}
