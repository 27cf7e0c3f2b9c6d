/**
 * Defines the wire format in which the ingress controller streams its routing table to the nodes' proxies: one line of
 * JSON per update. The first update contains the whole table. An empty update is a heartbeat.
 */
import * as v from "valibot";
import { parseJson } from "#lib/base/validate.ts";
import type { Table } from "./plan/model.ts";

export const heartbeatMs = 60_000;

/** A change without a value deletes the key. */
export type Change = [key: string, value?: string];

const changesSchema = v.array(v.tuple([v.string(), v.optional(v.string())]));

export function changesBetween(old: Table, table: Table): Change[] {
  const changes: Change[] = [];
  for (const entry of table) if (old.get(entry[0]) !== entry[1]) changes.push(entry);
  for (const key of old.keys()) if (!table.has(key)) changes.push([key]);
  return changes;
}

export function applyChanges(old: Table, line: string): Table {
  const table = new Map(old);
  for (const [key, value] of parseJson(changesSchema, line, "routing table update"))
    if (value === undefined) table.delete(key);
    else table.set(key, value);
  return table;
}
