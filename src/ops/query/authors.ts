/**
 * Looks up the users who wrote datastore revisions, for `trivet history`. Only the node that served a write has it in
 * its audit log, so all control-plane nodes are queried.
 */
import * as v from "valibot";
import { authorsRoute } from "#apiserver/audit/authors.ts";
import type { Author } from "#apiserver/audit/authors.ts";
import { NotRunningError, StatusError } from "#lib/base/errors.ts";
import { queryManagement } from "#ops/admin-client/management-client.ts";
import { readStatus } from "#ops/status/node-status.ts";

const authorList = v.array(v.object({ revision: v.number(), user: v.string(), as: v.optional(v.string()) }));
const timeoutMs = 5000;
/** Only the newest revisions are queried, so that the URL fits within the header size limit. */
const revisionsMax = 1000;

/** `unreachable` lists the nodes that could not be queried. */
export async function queryAuthors(
  dataDir: string,
  revisions: readonly number[],
): Promise<{ authors: Author[]; unreachable: string[] }> {
  if (revisions.length === 0) return { authors: [], unreachable: [] };
  const path = `${authorsRoute}?revisions=${revisions.slice(-revisionsMax).join(",")}`;
  const status = await readStatus(dataDir).catch(ignoreUnavailable);
  if (status === undefined) return { authors: [], unreachable: ["this node"] };
  const serving = status.highAvailability.members.filter(({ witness }) => !witness);
  const responses = await Promise.all(
    serving.map(async ({ name, online, apiAddress }) => {
      const endpoints = name === status.node ? undefined : [apiAddress];
      if (!online && endpoints !== undefined) return undefined;
      return queryManagement(authorList, dataDir, "GET", path, undefined, timeoutMs, endpoints).catch(
        ignoreUnavailable,
      );
    }),
  );
  return {
    authors: responses.flatMap((each) => each ?? []),
    unreachable: serving.filter((_, index) => responses[index] === undefined).map(({ name }) => name),
  };
}

function ignoreUnavailable(error: unknown): undefined {
  if (!(error instanceof NotRunningError || error instanceof StatusError)) throw error;
}
