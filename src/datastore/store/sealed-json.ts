/**
 * Adds a checksum, the seal, to JSON objects that the datastore stores. A writer without seals keeps unknown fields when
 * it rewrites an object, but not the final newline. A seal therefore counts only if that newline follows it.
 */

import { crc32 } from "node:zlib";

const sealPattern = /,"seal":(\d+)\}\n$/;

/** The object must have at least one field. */
export function sealJson(value: object): string {
  const fields = JSON.stringify({ ...value, seal: undefined }).slice(0, -1);
  return `${fields},"seal":${crc32(fields)}}\n`;
}

export function checkSeal(json: string): "intact" | "broken" | "absent" {
  const match = sealPattern.exec(json);
  if (match === null) return "absent";
  return crc32(json.slice(0, match.index)) === Number(match[1]) ? "intact" : "broken";
}
