/** Reads and writes the record of the rolling reboot through the local node. */
import * as v from "valibot";
import { callManagement, isUnknownRoute, queryManagement } from "#ops/admin-client/management-client.ts";
import { rebootRoute, rebootSchema } from "./record.ts";
import type { Reboot } from "./record.ts";

const responseSchema = v.object({ reboot: v.optional(rebootSchema) });

/** Also returns undefined while the node is starting. */
export async function readReboot(dataDir: string, timeoutMs?: number): Promise<Reboot | undefined> {
  try {
    return (await queryManagement(responseSchema, dataDir, "GET", rebootRoute, undefined, timeoutMs)).reboot;
  } catch (error) {
    if (isUnknownRoute(error)) return undefined;
    throw error;
  }
}

/** Rejects with a Conflict unless `reboot.revision` is that of the stored record, or 0 if there is none. */
export async function writeReboot(dataDir: string, reboot: Reboot): Promise<void> {
  await callManagement(dataDir, "PUT", rebootRoute, { ...reboot, revision: reboot.revision + 1 });
}
