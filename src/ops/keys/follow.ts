/** Waits for the rotation that the cluster is running, and reports what each phase waits for. */
import { isBefore } from "#cluster/pki/phases.ts";
import type { Phase } from "#cluster/pki/phases.ts";
import type { RotationStatus } from "#cluster/rotation/messages.ts";
import type { Progress } from "#lib/async/progress.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { waitUntil } from "#lib/async/wait.ts";
import type { KeysClient, Report } from "./keys-client.ts";

export interface FollowOptions {
  client: KeysClient;
  progress: Progress;
  /** The limit for each phase. */
  timeoutMs: number;
}

const titles: Record<Exclude<Phase, "done">, string> = {
  accept: "distributing the new CAs",
  sign: "issuing new certificates",
  refresh: "replacing the pods' tokens",
  retire: "retiring the old keys",
  rekey: "replacing the other secrets",
};
const intervalMs = 400;
/** Most phases end sooner, and need no explanation. */
const quietMs = 2000;

/** Resolves when no rotation is in progress. */
export async function followRotation(
  options: FollowOptions,
  initial?: RotationStatus,
): Promise<RotationStatus> {
  const { client, progress, timeoutMs } = options;
  let status = initial ?? (await client.status());
  while (status.position.phase !== "done") {
    const { position } = status;
    await progress.step(titles[status.position.phase], async (report) => {
      const startMs = systemClock.monotonicMs();
      const reportChange = withoutRepeats(report);
      async function hasAdvanced(): Promise<boolean> {
        status = await client.status(reportChange);
        if (isBefore(position, status.position)) return true;
        if (systemClock.monotonicMs() - startMs >= quietMs)
          reportChange(`waiting for ${describeWait(status)}`);
        return false;
      }
      if (await waitUntil(hasAdvanced, { timeoutMs, intervalMs })) return "done";
      throw new Error(`timed out waiting for ${describeWait(status)}`);
    });
  }
  return status;
}

export function withoutRepeats(report: Report): Report {
  let last: string | undefined;
  return (detail) => {
    if (detail !== last) report(detail);
    last = detail;
  };
}

function describeWait({ position, nodes, secrets, error }: RotationStatus): string {
  const behind = nodes.filter((node) => node.position !== undefined && isBefore(node.position, position));
  const online = behind.filter(({ isOnline }) => isOnline);
  if (online.length > 0) return online.map((node) => withReason(node.name, node.error)).join(", ");
  if (position.phase === "refresh") return "pods to reread their tokens, which takes a minute";
  const secret = position.phase === "rekey" ? secrets.find(({ isReplaced }) => !isReplaced) : undefined;
  if (secret !== undefined) return withReason(`the leader to replace the ${secret.name}`, error);
  return behind.map(({ name }) => withReason(name, "offline")).join(", ") || "the leader";
}

/** The reason comes from another node, so control characters are removed. */
function withReason(subject: string, reason: string | undefined): string {
  return reason === undefined ? subject : `${subject} (${reason.replaceAll(/\p{Cc}/gu, " ")})`;
}
