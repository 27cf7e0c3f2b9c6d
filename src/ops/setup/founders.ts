/** Turns the setting `founders` into the settings with which this machine creates the cluster or joins it. */
import { randomBytes } from "node:crypto";
import { hostname, networkInterfaces } from "node:os";
import { meetFounders } from "#cluster/membership/founders.ts";
import { nodeNameOfHost } from "#cluster/state/settings/values.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import { readToken } from "#ops/config/input-files.ts";
import { defaultTimeoutSeconds, settings } from "#ops/config/settings.ts";
import type { Settings } from "#ops/config/settings.ts";
import type { SettingsInput } from "#ops/config/sources.ts";
import { defaultAddresses, hostAddresses } from "#ops/service/host-addresses.ts";
import { requireFreePort } from "#ops/service/preflight.ts";
import type { SetupContext } from "./group.ts";
import { createRetryDelay } from "./new-node.ts";

/** A node's name is the value of a label. */
const nameLengthMax = 63;

/** Waits for the other founders. A dry run does not wait, and assumes a join. */
export async function resolveFounders(
  { all, originOf }: SettingsInput,
  { context, warn, dryRun }: SetupContext & { dryRun: boolean },
): Promise<Settings> {
  const { founders = [], "api-port": port = settings["api-port"].default, "token-file": file } = all;
  const join = founders.map((address) => joinHostPort(address, port));
  const withDefaults = (address = defaultAddresses().address): Settings => ({
    ...all,
    name: all.name ?? uniqueName(address),
  });
  if (dryRun || (all.role ?? "control-plane") !== "control-plane") return { ...withDefaults(), join };
  if (file === undefined)
    throw new Error(`${originOf("founders")} needs token-file, with the cluster's pre-shared token`);
  const token = readToken(file, warn);
  await requireFreePort(port, "api");
  let resolved = all;
  await context.progress.step(`looking for a cluster at ${founders.join(", ")}`, async (report) => {
    const pause = createRetryDelay(all.timeout ?? defaultTimeoutSeconds.join, report);
    const { action, address } = await meetFounders({ founders, port, token, hostAddresses, pause });
    resolved = { ...(address && { address }), ...withDefaults(address), ...(action === "join" && { join }) };
    return action === "join" ? "found" : "no founder has a node";
  });
  return resolved;
}

/** Machines from one image may have the same host name and machine ID. */
function uniqueName(address: string): string {
  const device = Object.values(networkInterfaces())
    .flat()
    .find((each) => each?.address === address && /[^0:]/.test(each.mac));
  const suffix = `-${device?.mac.replaceAll(":", "").slice(-6) ?? randomBytes(3).toString("hex")}`;
  return nodeNameOfHost(
    hostname()
      .split(".")[0]!
      .slice(0, nameLengthMax - suffix.length) + suffix,
  );
}
