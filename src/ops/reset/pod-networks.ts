/**
 * Finds the node's network namespaces in /run/netns, which other software shares. containerd leaks a namespace if its
 * CNI plugin fails, for example because the plugin needs the API server or has been uninstalled.
 */
import { join } from "node:path";
import { unlessAborted } from "#lib/async/unless-aborted.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { readIfExists } from "#lib/host/files.ts";
import { RuntimeClient } from "#node/kubelet/cri/runtime-client.ts";

const listTimeoutMs = 5000;
/** Matches a runtime specification, or containerd 2's metadata of a sandbox that has never started. */
const networkPattern = /(?:"type":"network","path"|\},"NetNSPath"):"(?:\/var)?(\/run\/netns\/cni-[\w-]+)"/;

/** Works without containerd, but a sandbox loses its bundle when it stops. */
export function networksOfBundles(bundles: readonly string[]): string[] {
  return bundles.flatMap((bundle) => networkIn(readIfExists(join(bundle, "config.json"))));
}

export async function networksOfSandboxes(
  socket: string,
  report: (detail: string) => void,
): Promise<string[]> {
  const runtime = new RuntimeClient(socket);
  try {
    const deadline = AbortSignal.timeout(listTimeoutMs);
    const sandboxes = await unlessAborted(runtime.listSandboxes(), deadline);
    // The status comes partly from the shim, so a broken sandbox can fail or hang.
    const networks = sandboxes.map(({ id, metadata: { namespace, name } }) =>
      unlessAborted(runtime.sandboxInfo(id), deadline).then(networkIn, (error: unknown) => {
        report(`the network of pod ${namespace}/${name} may remain in /run/netns: ${errorMessage(error)}`);
        return [];
      }),
    );
    return (await Promise.all(networks)).flat();
  } finally {
    runtime.close();
  }
}

function networkIn(json = ""): string[] {
  return networkPattern.exec(json)?.slice(1) ?? [];
}
