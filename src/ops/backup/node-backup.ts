/** Downloads a backup from the local node with its admin credentials. Every release serves this route. */
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import * as v from "valibot";
import { NotRunningError, StatusError } from "#lib/base/errors.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import type { BackupRequest } from "#cluster/recovery/backup.ts";
import { readBackupHeader } from "#cluster/recovery/backup.ts";
import { localNodeTimeouts, readAdminAccess } from "#ops/admin-client/local-access.ts";
import { clusterTag } from "./names.ts";

/** Rejects with a StatusError if the node returns an error. */
export async function withBackup<T>(
  dataDir: string,
  { unconfirmed, generation, omitsDataKeys }: BackupRequest,
  use: (source: AsyncIterable<Uint8Array>) => Promise<T>,
  signal = new AbortController().signal,
): Promise<T> {
  const transport = httpsTransport({ ...readAdminAccess(dataDir), ...localNodeTimeouts });
  try {
    const query = Object.entries({ unconfirmed, generation, omitsDataKeys })
      .flatMap(([name, value]) => (value ? `${name}=${value}` : []))
      .join("&");
    const { status, body } = await transport
      .handler({
        method: "GET",
        path: "/trivet/v1/backup",
        query,
        headers: {},
        body: new Uint8Array(0),
        signal,
      })
      .catch((cause: unknown) => {
        throw new NotRunningError(
          'the node is not responding: check "trivet status", or start it with "trivet start"',
          { cause },
        );
      });
    const source = body instanceof Uint8Array ? Readable.from([body]) : body;
    if (status !== 200) throw new StatusError("", parseErrorMessage(await text(source)), { code: status });
    return await use(source);
  } catch (error) {
    throw signal.reason ?? error;
  } finally {
    await transport.close();
  }
}

/** Returns the short form of the cluster ID, which ends the names of this node's backups. */
export async function fetchClusterTag(dataDir: string): Promise<string> {
  return clusterTag((await withBackup(dataDir, {}, readBackupHeader)).clusterId);
}

function parseErrorMessage(responseBody: string): string {
  return tryParseJson(v.object({ message: v.string() }), responseBody)?.message ?? responseBody;
}
