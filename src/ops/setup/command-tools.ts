/**
 * Puts `trivet` and `kubectl` on PATH and downloads kubectl, for `up` and `join`. The work runs in child processes
 * while the node starts, and cannot fail the start.
 */
import type { OperationContext } from "#lib/async/progress.ts";
import { commandsPrefix, findTool } from "#release/tools/locations.ts";
import { runInBackground, startFetch } from "#release/tools/background.ts";
import { isOnReadOnlyMount } from "#lib/host/paths.ts";

/** Call `finish` once the node is Ready. Otherwise the download is aborted when this process exits. */
export function prepareCommands(
  context: OperationContext,
  flags: { dataDir: string; start: boolean },
): { finish(): Promise<void> } {
  if (!flags.start || isOnReadOnlyMount(commandsPrefix())) return { finish: async () => undefined };
  const { launcher, progress } = context;
  const linking = runInBackground(launcher, ["link-commands", "--for-node", flags.dataDir]).then(
    ({ lines }) => lines(),
  );
  // Linking comes first, because it records the directories that it creates for `reset`, and the download uses them too.
  const fetching = linking.then(() =>
    findTool(launcher, "kubectl") === undefined ? startFetch(launcher) : undefined,
  );
  return {
    async finish() {
      for (const line of await linking) progress.line(`  failed to add trivet and kubectl to PATH: ${line}`);
      const finishFetch = await fetching;
      if (finishFetch === undefined) return;
      await progress.step("kubectl", async (report) => {
        for (const line of await finishFetch()) report(line);
        return findTool(launcher, "kubectl") === undefined
          ? "will be downloaded on first use"
          : "downloaded and verified";
      });
    },
  };
}
