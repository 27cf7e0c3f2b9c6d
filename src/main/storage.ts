/** Local volumes on this node. Nothing of them is loaded until somebody asks. */
import type { Logger } from "#base/ports.ts";
import { systemClock } from "#client/system-clock.ts";
import type { NodeStorage } from "#storage/node/node-storage.ts";
import { callsPath } from "#storage/plan/calls.ts";
import type { VolumeContext } from "#volumes/context.ts";

export function nodeStorage(directory: string, logger: Logger) {
  let started: Promise<NodeStorage> | undefined;
  async function load(): Promise<NodeStorage> {
    const { startNodeStorage } = await import("#storage/node/node-storage.ts");
    started ??= startNodeStorage({ directory, clock: systemClock, logger }).catch((error: unknown) => {
      started = undefined;
      throw error;
    });
    return started;
  }
  return {
    /** For the agent, once a pod has a claim. */
    plugins: async (context: VolumeContext) => [(await load()).plugin(context)],
    /** For the agent's listener. */
    calls: { [callsPath]: async (call: string, request: unknown) => (await load()).answer(call, request) },
  };
}
