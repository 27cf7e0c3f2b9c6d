/** The route on which workers and witnesses check in. A cluster without such nodes never loads its code. */
import type { CurrentPki } from "#cluster/pki/current-pki.ts";
import { withStatusErrors } from "#cluster/state/management-route.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import type { CheckInOptions } from "./server.ts";

export const checkInPath = "/trivet/v1/certificates/check-in";

export function createCheckInRoute(currentPki: CurrentPki, options: CheckInOptions): HttpHandler {
  return withStatusErrors(async (request) =>
    (await import("./server.ts")).serveCheckIn(options, currentPki.pki.trust, request),
  );
}
