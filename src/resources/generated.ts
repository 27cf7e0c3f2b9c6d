/** What the server makes up for an object: times, uids, and the ends of generated names. */
import type { Random } from "#base/ports.ts";

/** RFC 3339 in UTC with whole seconds. */
export function timestamp(nowMs: number): string {
  const second = Math.floor(nowMs / 1000);
  if (last.second !== second)
    last = { second, text: `${new Date(second * 1000).toISOString().slice(0, 19)}Z` };
  return last.text;
}

/** Requests come by the hundred in a second. */
let last = { second: NaN, text: "" };

export function newUid(random: Random): string {
  const bytes = Buffer.from(random.bytes(16));
  bytes[6] = ((bytes[6] ?? 0) & 0x0f) | 0x40;
  bytes[8] = ((bytes[8] ?? 0) & 0x3f) | 0x80;
  const hex = bytes.toString("hex");
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20)}`;
}

const suffixAlphabet = "bcdfghjklmnpqrstvwxz2456789";

/** The random part of generated names (k8s.io/apimachinery, util/rand). */
export function randomSuffix(random: Random, length = 5): string {
  let suffix = "";
  for (let count = 0; count < length; count++)
    suffix += suffixAlphabet[random.integer(suffixAlphabet.length)] ?? "b";
  return suffix;
}
