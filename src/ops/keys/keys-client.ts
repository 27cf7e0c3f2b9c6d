/** Calls the local node during a key rotation. Each attempt rereads the kubeconfig, which the rotation replaces. */
import * as v from "valibot";
import { machineSchema } from "#cluster/pki/machines.ts";
import type { Machine } from "#cluster/pki/machines.ts";
import { rotationStatusSchema } from "#cluster/rotation/messages.ts";
import type { RotationStatus } from "#cluster/rotation/messages.ts";
import { revokedNodeCause } from "#kube/contracts/node-identity.ts";
import { retry } from "#lib/async/wait.ts";
import { errorMessage, StatusError } from "#lib/base/errors.ts";
import { validate } from "#lib/base/validate.ts";
import { callManagement, queryManagement } from "#ops/admin-client/management-client.ts";

const machinesSchema = v.object({ machines: v.array(machineSchema) });

export type Report = (detail: string) => void;

/** Each call waits for restarts and elections. */
export interface KeysClient {
  status(report?: Report): Promise<RotationStatus>;
  /** Does nothing if the generation exists. */
  start(generation: number, isImmediate: boolean): Promise<RotationStatus>;
  machines(): Promise<Machine[]>;
  /** Also removes a running node, but not a machine of another epoch. */
  removeNode(name: string, epoch?: number): Promise<"removed" | "already removed" | "unknown">;
}

/** `timeoutMs` limits how long the node may be unavailable. */
export function keysClient(dataDir: string, timeoutMs: number): KeysClient {
  const query = (method: "GET" | "POST", body?: unknown, report?: Report): Promise<RotationStatus> =>
    retryWhileUnavailable(
      async () => parseStatus(await queryManagement(v.looseObject({}), dataDir, method, "keys", body)),
      timeoutMs,
      report,
    );
  return {
    status: (report) => query("GET", undefined, report),
    start: (generation, isImmediate) => query("POST", { generation, isImmediate }),
    machines: () =>
      retryWhileUnavailable(
        async () => (await queryManagement(machinesSchema, dataDir, "GET", "machines")).machines,
        timeoutMs,
      ),
    removeNode: (name, epoch) =>
      retryWhileUnavailable(async () => {
        try {
          await callManagement(
            dataDir,
            "DELETE",
            `nodes/${encodeURIComponent(name)}?force=true${epoch === undefined ? "" : `&epoch=${epoch}`}`,
          );
          return "removed";
        } catch (error) {
          if (!(error instanceof StatusError && error.reason === "NotFound")) throw error;
          return error.details?.causes?.[0]?.reason === revokedNodeCause ? "already removed" : "unknown";
        }
      }, timeoutMs),
  };
}

/** Between `git pull` and the upgrade, the local node runs the previous release, which calls the blockers `obstacles`. */
export function parseStatus({ obstacles, ...status }: Record<string, unknown>): RotationStatus {
  return validate(rotationStatusSchema, { blockers: obstacles, ...status }, "the response to keys");
}

export function retryWhileUnavailable<T>(
  call: () => Promise<T>,
  timeoutMs: number,
  report?: Report,
): Promise<T> {
  function retryOn(error: unknown): boolean {
    // A certificate can be retired during the request (401), and a starting node lacks some routes (404).
    if (error instanceof StatusError && error.code < 500 && ![401, 404, 429].includes(error.code))
      return false;
    report?.(`waiting for the API: ${errorMessage(error)}`);
    return true;
  }
  return retry(call, { timeoutMs, retryOn, intervalMs: { initialMs: 50, maxMs: 1000 } });
}
