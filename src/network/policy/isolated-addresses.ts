/**
 * Reads and extends the set of isolated pods in the kernel, while the node does not know the policies. The rules of the
 * previous process stay. The first complete update replaces the tables, and thereby undoes these changes.
 */
import * as v from "valibot";

import { type IpFamily, filterByFamily } from "#kube/kinds/ip-families.ts";
import { parseJson } from "#lib/base/validate.ts";
import { populatedTableHandle } from "#network/kernel/nftables.ts";
import { nft } from "#network/kernel/tools.ts";
import type { Runner } from "#network/kernel/tools.ts";
import { renderRuleset } from "#network/nftables/ruleset.ts";
import { compilePolicies, policyTable } from "./compile-policies.ts";
import type { PolicyNode } from "./compile-policies.ts";
import type { Direction } from "./policy-rules.ts";

export interface PolicyKernel {
  run: Runner;
  readHandle?: typeof populatedTableHandle;
}

const listingSchema = v.object({
  nftables: v.array(
    v.object({
      map: v.optional(v.object({ elem: v.optional(v.array(v.tuple([v.string(), v.unknown()]))) })),
    }),
  ),
});

export async function readIsolated(
  kernel: PolicyKernel,
  family: IpFamily,
  direction: Direction,
): Promise<string[]> {
  if (!hasTable(kernel, family)) return [];
  const output = await kernel.run("nft", ["--json", `list map ${policyTable(family)} ${direction}-pods`]);
  const { nftables } = parseJson(listingSchema, output, 'the output of "nft list map"');
  return nftables.flatMap(({ map }) => map?.elem?.map(([address]) => address) ?? []);
}

/** Allows the pods only what no policy can forbid. */
export async function isolateAddresses(
  kernel: PolicyKernel,
  node: PolicyNode,
  podIPs: readonly string[],
): Promise<void> {
  const table = policyTable(node.family);
  const lines = hasTable(kernel, node.family) ? [] : [renderRuleset(compilePolicies([], [], [], node))];
  for (const direction of ["egress", "ingress"] as const) {
    const present = await readIsolated(kernel, node.family, direction);
    for (const ip of filterByFamily(node.family, podIPs)) {
      // The address may still have the rules of an earlier pod.
      if (present.includes(ip)) lines.push(`delete element ${table} ${direction}-pods { ${ip} }`);
      lines.push(`add element ${table} ${direction}-pods { ${ip} : drop }`);
    }
  }
  await nft(kernel.run, `${lines.join("\n")}\n`);
}

export function hasTable({ readHandle = populatedTableHandle }: PolicyKernel, family: IpFamily): boolean {
  return readHandle(policyTable(family), "forward-egress") !== undefined;
}
