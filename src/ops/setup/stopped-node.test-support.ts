/** Creates a stopped node with real keys, and a command context that records its output. */
import { createCluster } from "#cluster/membership/join.ts";
import { ensureNodePki } from "#cluster/pki/pki.ts";
import { defaultPorts, defaultSettings } from "#cluster/state/defaults.ts";
import type { CommandContext } from "#cli/shared/context.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";

export async function stoppedNode(
  t: {
    after(action: () => void): void;
  },
  ports = defaultPorts,
): Promise<{ dataDir: string; context: CommandContext; printed: string[] }> {
  const dataDir = temporaryDirectory(t);
  const node = { dataDir, name: "n1", address: "127.0.0.1", failureDomain: "", ports };
  await ensureNodePki(dataDir, await createCluster(node, defaultSettings), Date.now());
  const printed: string[] = [];
  const context = {
    version: "1.2.3",
    print: (text: string) => printed.push(text),
    progress: {
      line: (text: string) => printed.push(text),
      step: (_: string, work: (report: () => void) => Promise<unknown>) => work(() => undefined),
    },
  } as unknown as CommandContext;
  return { dataDir, context, printed };
}
