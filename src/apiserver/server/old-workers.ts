/** Refuses the requests of a worker whose release is too old for this one. */
import { StatusError } from "#lib/base/errors.ts";
import type { HttpRequest } from "#lib/base/http.ts";
import { explainTooOld, isTooOld } from "#lib/base/old-releases.ts";

/**
 * A worker names its release in its user agent, where an upstream kubelet has "v1.X". The error is not Forbidden, which
 * an old worker takes to mean that a protection is off. ServiceUnavailable also makes it try the other servers.
 */
export function refuseOldWorker({ headers }: HttpRequest): void {
  const release = /^kubelet\/(\d[\w.-]*)$/.exec(headers["user-agent"] ?? "")?.[1];
  if (release !== undefined && isTooOld(release))
    throw new StatusError("ServiceUnavailable", explainTooOld("this worker", release));
}
