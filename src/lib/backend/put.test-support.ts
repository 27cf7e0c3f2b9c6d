/** Builds the simplest write, for tests of backends and of the code below them. */
import type { Transaction } from "./backend.ts";

export function putTransaction(key: string, value: Uint8Array): Transaction {
  return { compare: [], success: [{ type: "put", key, value }], failure: [] };
}
