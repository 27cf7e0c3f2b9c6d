/**
 * Polls the cluster status from the browser. Polling also detects a failure of the API server that the dashboard uses,
 * since a host that loses power does not close its connections. The page then fails over to the first other API server
 * that is ready.
 */
import type { ClusterStatus, Member } from "#ops/diagnostics/datastore.ts";
import { isVisible, sleep, Store } from "../state.ts";
import { hasCode, initialServer, requestJson, request, server, token } from "./connection.ts";
import { onSessionEnd, user } from "./session.ts";

/** This poll is most of the load that an open page puts on its node. */
const pollIntervalMs = 5_000;
const retryIntervalMs = 1_000;
const requestTimeoutMs = 4_000;

/** Undefined until the status is loaded, and for users who are not allowed to read it. */
export const clusterStatus = new Store<ClusterStatus | undefined>(undefined);
export const isDisconnected = new Store(false);
/** The hosts of the last failover, until the user dismisses the notice. */
export const lastFailover = new Store<{ from: string; to: string } | undefined>(undefined);

onSessionEnd(() => clusterStatus.set(undefined));

const originList = document.querySelector<HTMLMetaElement>("meta[name=trivet-origins]")?.content ?? "";
const origins = originList.split(" ").filter(Boolean);
/**
 * Failover is impossible through `kubectl proxy`, which knows one node and holds the credentials. Other nodes also
 * reject requests from a page at 127.0.0.1.
 */
const canFailOver =
  origins.includes(location.origin) ||
  (location.protocol === "https:" && !/^(localhost|127\.[\d.]+|\[::1\])$/.test(location.hostname));
const candidates = canFailOver ? origins.map((origin) => `${origin}/`) : [];

/**
 * Returns whether an API server has joined since the page was loaded. The content security policy blocks requests to
 * such a server.
 */
export function hasNewServers(status: ClusterStatus | undefined): boolean {
  const isNew = ({ apiAddress = "" }: Member) =>
    apiAddress !== "" && !origins.includes(`https://${apiAddress}`);
  // After a failover, a reload would go to the node that is down.
  return (
    canFailOver && server.value === initialServer && status?.highAvailability.members.some(isNew) === true
  );
}

export async function runHeartbeat(signal: AbortSignal): Promise<void> {
  let canReadStatus = user.value !== undefined;
  if (!canReadStatus && candidates.length < 2) return isDisconnected.set(false);
  while (!signal.aborted) {
    let isServing = true;
    const polledServer = server.value;
    try {
      const options = { signal, timeoutMs: requestTimeoutMs };
      const status = await requestJson<ClusterStatus>(
        canReadStatus ? "trivet/v1/status" : "version",
        options,
      );
      if (canReadStatus && !signal.aborted) clusterStatus.set(status);
      // This node may report a lost quorum only because it is partitioned from the others.
      if (canReadStatus && status.highAvailability.failuresToQuorumLoss < 0) await failOver(signal);
    } catch (error) {
      if (hasCode(error, 403, 404)) canReadStatus = false;
      else if (!hasCode(error, 401)) isServing = await failOver(signal);
    }
    if (!signal.aborted) isDisconnected.set(!isServing);
    await sleep(isServing && server.value === polledServer ? pollIntervalMs : retryIntervalMs, signal);
    await isVisible.until(Boolean, signal);
  }
}

async function failOver(signal: AbortSignal): Promise<boolean> {
  const from = server.value;
  const isReady = async (root: string): Promise<string> => {
    // With an explicit token, a rejection by this candidate does not end the session.
    const options = { root, signal, timeoutMs: requestTimeoutMs, bearer: token.value ?? "" };
    await request("readyz", options).catch((error: unknown) => {
      // Before sign-in, a node that refuses anonymous requests cannot be checked further.
      if (user.value !== undefined || !hasCode(error, 401, 403)) throw error;
    });
    return root;
  };
  const to = await Promise.any(candidates.filter((root) => root !== from).map(isReady)).catch(
    () => undefined,
  );
  if (to === undefined) return false;
  server.set(to);
  lastFailover.set({ from: new URL(from).host, to: new URL(to).host });
  return true;
}
