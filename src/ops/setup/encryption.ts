/**
 * Manages encryption at rest for the CLI, through the local node's management API (/trivet/v1/). An interrupted change
 * is completed by repeating it.
 */
import * as v from "valibot";
import type { Schema } from "#lib/base/validate.ts";
import type { PageResult } from "#apiserver/encryption/rewrite.ts";
import { explainUnknownRoute, queryManagement } from "#ops/admin-client/management-client.ts";
import { requireControlPlane } from "#ops/admin-client/node-access.ts";
import { retryTransient } from "./apply.ts";

const callTimeoutMs = 300_000;

/** Allows time for a leader election, and for key distribution to other nodes. */
const retryTimeoutMs = 15_000;

const statusSchema = v.object({
  secrets: v.string(),
  key: v.optional(v.object({ id: v.string(), created: v.string() })),
  keyFile: v.optional(v.string()),
  holders: v.array(v.string()),
  providerConfig: v.optional(v.string()),
  objects: v.record(v.string(), v.number()),
  outdated: v.number(),
  unreadable: v.object({ count: v.number(), example: v.optional(v.string()) }),
  problems: v.array(v.string()),
});
const pageSchema = v.object({ changed: v.number(), next: v.optional(v.string()) });

export type EncryptionReport = v.InferOutput<typeof statusSchema>;

export function readEncryptionStatus(dataDir: string): Promise<EncryptionReport> {
  return call(statusSchema, dataDir, "GET", "");
}

export async function changeEncryption(dataDir: string, change: "enable" | "rotate" | "disable") {
  await call(v.unknown(), dataDir, "POST", `/${change}`);
}

export async function processStoredObjects(
  dataDir: string,
  action: "/rewrite" | "/discard",
  report: (detail: string) => void,
): Promise<string> {
  let changed = 0;
  for (let query: string | undefined = "", pages = 1; query !== undefined; pages++) {
    const page: PageResult = await call(pageSchema, dataDir, "POST", action + query);
    changed += page.changed;
    if (pages % 50 === 0) report(`${changed} so far`);
    query = page.next && `?from=${encodeURIComponent(page.next)}`;
  }
  return `${changed} in total`;
}

async function call<T>(
  schema: Schema<T>,
  dataDir: string,
  method: "GET" | "POST",
  action: string,
): Promise<T> {
  requireControlPlane(dataDir);
  return retryTransient(retryTimeoutMs, () =>
    queryManagement(schema, dataDir, method, `encryption${action}`, undefined, callTimeoutMs),
  ).catch(explainUnknownRoute);
}
