/**
 * Runs the image registry's server (CNCF Distribution) and its auth proxy, with health checks and scheduled garbage
 * collection. It runs on the primary node, which accepts pushes, and on the standby, which holds a read-only copy.
 */
import type { Clock, Timer } from "#lib/base/ports.ts";
import { Acknowledgements } from "./acknowledgement.ts";
import type { RegistryContext } from "./context.ts";
import { startDistribution } from "./distribution.ts";
import { RegistryClient } from "./registry-client.ts";
import { startAuthProxy } from "./auth-proxy.ts";
import { collectGarbage, runOperation, requireCurrentTags, requirePrimary } from "./primary.ts";
import type { Primary } from "./primary.ts";
import { binaryName } from "./binary.ts";
import type { RegistryRecords } from "./records.ts";
import { ImageStore } from "./store.ts";

export interface RegistryServer {
  store: ImageStore;
  /**
   * Resolves with the reason after Distribution has exited and the port is closed. Nodes then pull from the other
   * server.
   */
  exited: Promise<string>;
  stop(): Promise<void>;
}

const probeIntervalMs = 15_000;
const probeTimeoutMs = 30_000;
const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
const untaggedRetentionMs = 7 * dayMs;

export async function startServer(
  context: RegistryContext,
  records: RegistryRecords,
  binary: string,
): Promise<RegistryServer> {
  const { dir, clock, logger } = context;
  const distribution = await startDistribution(dir, binary, logger);
  const store = new ImageStore(dir, distribution.socket, clock);
  const checkRole = (): void => requirePrimary({ ...context, records });
  const acknowledgements = new Acknowledgements(records, store, checkRole);
  const primary = { ...context, records, store, acknowledgements };
  const closeProxy = await startAuthProxy({
    ...context,
    accounts: records,
    store,
    isPrimary: () => records.placement().primary === context.nodeName,
    requirePrimary: checkRole,
    requireCurrentTags: () => requireCurrentTags(primary),
    waitUntilSafe: () => acknowledgements.waitUntilSafe(),
    runOperation: (name, query) => runOperation(primary, name, query),
  }).catch(async (error: unknown) => {
    await distribution.stop();
    throw error;
  });
  const collections = repeat(clock, hourMs, () => collectOnSchedule(primary));
  const probes = repeat(clock, probeIntervalMs, async () => {
    const options = { socketPath: distribution.socket, signal: AbortSignal.timeout(probeTimeoutMs) };
    try {
      (await new RegistryClient(binaryName, options).sendOrThrow("GET", "/v2/")).resume();
    } catch (error) {
      logger.warn("registry health check failed", { error: String(error) });
      await distribution.stop();
    }
    return probeIntervalMs;
  });
  const exited = distribution.exited.finally(() => {
    collections.cancel();
    probes.cancel();
    closeProxy();
  });
  return {
    store,
    exited,
    stop: async () => {
      await Promise.all([distribution.stop(), exited]);
    },
  };
}

/** Returns the delay until the next run. Only the primary collects, and the standby replicates the deletions. */
async function collectOnSchedule(primary: Primary): Promise<number> {
  const { records, nodeName, clock, logger } = primary;
  if (records.placement().primary !== nodeName) return hourMs;
  try {
    const collected = await collectGarbage(primary, clock.nowMs() - untaggedRetentionMs);
    logger.info("registry garbage collection finished", { ...collected });
    return dayMs;
  } catch (error) {
    logger.warn("failed to collect registry garbage", { error: String(error) });
    return hourMs;
  }
}

/** `work` must not reject. It resolves with the delay until its next run. */
function repeat(clock: Clock, initialDelayMs: number, work: () => Promise<number>): Timer {
  let timer: Timer | undefined;
  const schedule = (delayMs: number): Timer =>
    clock.setTimer(delayMs, () => void work().then((nextMs) => (timer &&= schedule(nextMs))));
  timer = schedule(initialDelayMs);
  return {
    cancel() {
      timer?.cancel();
      timer = undefined;
    },
  };
}
