/** Diagnoses a wrong clock, which the user would otherwise see only as a failed connection or a rejected token. */
import { X509Certificate } from "node:crypto";
import { join } from "node:path";
import { readIfExists } from "#lib/host/files.ts";

/** Allows for the latency of the request that carried the cluster's time. */
const maxOffsetMs = 30_000;

/** No correct clock shows an earlier time, because this release did not exist then. */
export const earliestTimeMs = Date.UTC(2026, 11, 1);

export const clockAdvice = 'correct the clock (see "timedatectl")';
/** A rotation needs connections between the nodes, which an expired CA prevents. */
export const expiredAuthorityAdvice = 'restore a backup with "trivet restore FILE --new-keys"';

/** Explains why one of this node's certificates is not valid at `nowMs`. Returns undefined if all are valid. */
export function certificateTimeProblem(dataDir: string, nowMs: number): string | undefined {
  const canSign = readIfExists(join(dataDir, "pki/ca.key")) !== undefined;
  for (const name of ["ca", "peer-ca", "api-server", "admin", "agent", "peer"]) {
    const file = `pki/${name}.crt`;
    const pem = readIfExists(join(dataDir, file));
    if (pem === undefined) continue;
    const { validFromDate, validToDate, ca } = new X509Certificate(pem);
    // Seconds are omitted, because a waiting command prints the message again whenever it changes.
    const clock = `this machine's clock says ${new Date(nowMs).toISOString().slice(0, 16)}Z`;
    if (nowMs < validFromDate.getTime())
      return `${clock}, so the certificate ${file} is not yet valid; ${clockAdvice} or, if the clock was ahead when the cluster was created, wait until ${validFromDate.toISOString()}`;
    if (nowMs <= validToDate.getTime()) continue;
    const ownRemedy = ca ? expiredAuthorityAdvice : 'run "trivet restart" to renew the certificate';
    const remedy = canSign
      ? ownRemedy
      : "the running node replaces it as soon as it reaches a control-plane node";
    return `${clock}, and the certificate ${file} expired at ${validToDate.toISOString()}; ${clockAdvice} or, if the clock is right, ${remedy}`;
  }
  return undefined;
}

/** Returns undefined if the offset is within the limit. */
export function clockOffsetWarning(ownMs: number, clusterMs: number): string | undefined {
  const offsetMs = ownMs - clusterMs;
  if (Math.abs(offsetMs) <= maxOffsetMs) return undefined;
  return `this machine's clock is ${Math.round(Math.abs(offsetMs) / 1000)} s ${offsetMs > 0 ? "ahead of" : "behind"} the cluster's; synchronize the clocks with NTP`;
}
