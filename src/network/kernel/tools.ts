/** Typed access to `ip`, `bridge` and `nft`. The schemas describe only the fields that Trivet reads. */
import * as v from "valibot";
import type { IpFamily } from "#kube/kinds/ip-families.ts";
import type { Schema } from "#lib/base/validate.ts";
import * as subprocess from "#lib/host/subprocess.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { parseJson } from "#lib/base/validate.ts";

/** Injected, so that tests can replace the host's tools and callers can observe writes. */
export type Runner = (
  program: string,
  args: readonly string[],
  options?: { input?: string; env?: Record<string, string> },
) => Promise<string>;

/** The timeout is short because a reconciler applies no other change while a tool hangs. */
export const hostRunner: Runner = (program, args, options) =>
  subprocess.run(program, args, { ...options, timeoutMs: 20_000 });

export const familyFlags: Readonly<Record<IpFamily, string>> = { IPv4: "-4", IPv6: "-6" };

const text = v.exactOptional(v.string());
const number = v.exactOptional(v.number());

export const linkSchema = v.object({
  ifname: v.string(),
  mtu: v.number(),
  address: text,
  addr_info: v.array(v.object({ family: text, local: text, prefixlen: number, scope: text, metric: number })),
});
export const routeSchema = v.object({
  dst: v.string(),
  gateway: text,
  prefsrc: text,
  protocol: text,
  table: text,
  metric: number,
});
export const neighbourSchema = v.object({ dst: v.string(), lladdr: text });
export const forwardingSchema = v.object({ mac: v.string(), dst: text });
export const ruleSchema = v.object({ priority: v.number() });

/** Runs a listing command of iproute2, such as "ip addr show". Some print nothing for an empty list. */
export async function list<T>(run: Runner, command: string, entry: Schema<T>): Promise<T[]> {
  const [program, ...args] = command.split(" ");
  const output = await run(program!, ["-json", ...args]);
  return parseJson(v.array(entry), output.trim() || "[]", `the output of "${command}"`);
}

/** Runs iproute2 commands in one process. */
export async function batch(
  run: Runner,
  program: "ip" | "bridge",
  lines: readonly string[],
  family?: IpFamily,
): Promise<void> {
  const flags = family === undefined ? [] : [familyFlags[family]];
  if (lines.length > 0) await run(program, [...flags, "-batch", "-"], { input: `${lines.join("\n")}\n` });
}

/** Runs an nftables script as one transaction. */
export async function nft(run: Runner, script: string, ...flags: string[]): Promise<void> {
  await run("nft", [...flags, "-f", "-"], { input: script });
}

/** Runs every step in order, even after a failure, and then rejects with all errors. */
export async function attemptAll(steps: readonly (() => Promise<unknown>)[]): Promise<void> {
  const errors: unknown[] = [];
  for (const step of steps) await step().catch((error: unknown) => errors.push(error));
  if (errors.length > 0) throw new AggregateError(errors, errors.map(errorMessage).join("; "));
}
