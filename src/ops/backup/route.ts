/** The admin route for scheduled backups: GET returns the policy, PUT sets it, and POST takes a backup immediately. */
import * as v from "valibot";
import { errorMessage, StatusError } from "#lib/base/errors.ts";
import type { HttpRequest } from "#lib/base/http.ts";
import type { Schema } from "#lib/base/validate.ts";
import { parseJson } from "#lib/base/validate.ts";
import type { BackupController } from "./controller.ts";
import { checkLabel } from "./names.ts";
import type { Policy } from "./policy.ts";
import { parseRetention, formatRetention } from "./retention.ts";
import { parseSchedule } from "./schedule.ts";
import type { BackupStatus, ActivePolicy } from "./state.ts";
import type { BackupResult } from "./take.ts";
import { policySchema, requirePassphrase } from "./policy.ts";

export interface PolicyResponse {
  policy: ActivePolicy;
  status?: BackupStatus | undefined;
}

const takeRequestSchema = v.object({
  label: v.string(),
  copyOfMs: v.exactOptional(v.pipe(v.number(), v.safeInteger())),
  /** Overrides the policy. */
  volumes: v.optional(v.boolean()),
  /**
   * The response may be a progress report, and the client then repeats the request with the same ID. A backup can take
   * longer than the API server's request timeout.
   */
  id: v.string(),
});
export type TakeRequest = v.InferOutput<typeof takeRequestSchema>;

export async function handleBackupRequest(
  controller: BackupController,
  request: HttpRequest,
): Promise<PolicyResponse | BackupResult | { progress: string }> {
  if (request.method === "POST") {
    const { label, copyOfMs, volumes, id } = parseBody(request, takeRequestSchema, validateRequest);
    return controller.poll(id, () => controller.takeNow(label, copyOfMs, volumes));
  }
  if (request.method === "PUT") await controller.setPolicy(parseBody(request, policySchema, validatePolicy));
  else if (request.method !== "GET") throw new StatusError("MethodNotAllowed", "use GET, PUT or POST");
  return { policy: await controller.readPolicy(), status: controller.status() };
}

function parseBody<T>({ body }: HttpRequest, schema: Schema<T>, check: (value: T) => T): T {
  try {
    return check(parseJson(schema, body, "the request body"));
  } catch (error) {
    throw new StatusError("BadRequest", errorMessage(error));
  }
}

function validateRequest(request: TakeRequest): TakeRequest {
  checkLabel(request.label);
  return request;
}

/** Validates only the fields that the node relies on. Invalid bucket settings fail in the backup process. */
function validatePolicy({
  schedule,
  destination,
  keep,
  passphrase,
  unencrypted,
  volumes,
  isPaused,
}: Policy): Policy {
  if (volumes) requirePassphrase({ passphrase });
  parseSchedule(schedule);
  if (destination.type === "directory" && destination.path?.startsWith("/") === false)
    throw new RangeError("the destination must be an absolute directory or a bucket");
  return {
    schedule,
    destination,
    keep: parseRetention(formatRetention(keep)),
    ...(passphrase ? { passphrase } : unencrypted && { unencrypted }),
    ...(volumes !== undefined && { volumes }),
    ...(isPaused && { isPaused }),
  };
}
