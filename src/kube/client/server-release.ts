/** Determines the Trivet release of an API server from its `/version`, and refuses one that is too old. */
import * as v from "valibot";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import { explainTooOld, isTooOld } from "#lib/base/old-releases.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { parseKubeletVersion } from "#lib/base/version.ts";

const versionSchema = v.object({ gitVersion: v.string() });
const timeoutMs = 4_000;

/**
 * Throws ServiceUnavailable if the server is too old. A server that fails to respond is not refused, because the
 * caller's own requests fail too, and their errors say why.
 */
export async function refuseOldServer(
  name: string,
  server: HttpHandler,
  signal?: AbortSignal,
): Promise<void> {
  const response = await readVersion(
    server,
    AbortSignal.any([AbortSignal.timeout(timeoutMs), ...(signal ? [signal] : [])]),
  ).catch(() => undefined);
  const refusal = explainOldServer(name, response);
  if (refusal !== undefined) throw new StatusError("ServiceUnavailable", refusal);
}

export function explainOldServer(name: string, versionResponse: unknown): string | undefined {
  const release = releaseOfServer(versionResponse);
  return release !== undefined && isTooOld(release) ? explainTooOld(name, release) : undefined;
}

export function releaseOfServer(versionResponse: unknown): string | undefined {
  return v.is(versionSchema, versionResponse)
    ? parseKubeletVersion(versionResponse.gitVersion)?.version
    : undefined;
}

async function readVersion(server: HttpHandler, signal: AbortSignal): Promise<unknown> {
  const { body } = await server({
    method: "GET",
    path: "/version",
    query: "",
    headers: {},
    body: new Uint8Array(),
    signal,
  });
  return tryParseJson(
    versionSchema,
    body instanceof Uint8Array ? body : Buffer.concat(await Array.fromAsync(body)),
  );
}
