/** Finds the labs on the machine, and selects a subnet for a new one. */
import { existsSync, readdirSync } from "node:fs";
import * as v from "valibot";
import { cidrContains, parseCidr } from "#kube/kinds/ip.ts";
import { parseJson } from "#lib/base/validate.ts";
import { run } from "#lib/host/subprocess.ts";
import { labRange, subnetOf } from "./layout.ts";
import { defaultLabName, isLabName, labDirOf, namedLabsDir } from "./names.ts";
import { loadState } from "./state.ts";
import type { LabState } from "./state.ts";

const routesSchema = v.array(v.object({ dst: v.string() }));

/** Returns the labs by name, whether they run or not. The default lab comes first. */
export async function loadLabs(): Promise<Map<string, LabState>> {
  const named = existsSync(namedLabsDir) ? readdirSync(namedLabsDir).filter(isLabName).sort() : [];
  const labs = new Map<string, LabState>();
  for (const name of [defaultLabName, ...named]) {
    const state = await loadState(labDirOf(name));
    if (state !== undefined) labs.set(name, state);
  }
  return labs;
}

/** The caller must hold the machine's lock until it has saved the new lab. */
export async function allocateSubnet(): Promise<string> {
  const listing = await run("ip", ["-json", "-4", "route", "show", "table", "all"]);
  const routes = parseJson(routesSchema, listing, "the machine's routes").map(({ dst }) => dst);
  const labs = [...(await loadLabs()).values()];
  return firstFreeSubnet([...labs.map(({ subnet }) => subnet), ...routes]);
}

/**
 * `used` has the subnets of labs, in either IP family, and the destinations of routes. A route for all of `labRange`,
 * such as a VPN's 10.0.0.0/8, is ignored, because no subnet could avoid it.
 */
export function firstFreeSubnet(used: readonly string[]): string {
  const range = parseCidr(labRange)!;
  const taken = used
    .map((each) => parseCidr(each.includes("/") ? each : `${each}/32`))
    .filter((each) => each !== undefined)
    .filter((each) => each.bits > range.bits);
  // Subnet 0 is reserved for the default lab.
  for (let index = 1; index < 256; index++) {
    const subnet = `10.66.${index}.0/24`;
    const candidates = (["IPv4", "IPv6"] as const).map((family) => parseCidr(subnetOf(subnet, family))!);
    if (
      !candidates.some((one) => taken.some((other) => cidrContains(one, other) || cidrContains(other, one)))
    )
      return subnet;
  }
  throw new Error(`failed to create a lab: other labs and routes use every subnet of ${labRange}`);
}
