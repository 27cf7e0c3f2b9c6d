/**
 * Starts two control planes without kubelets: upstream's servers as the source, and Trivet's API server, datastore and
 * controllers as the target. Call `enterLoopbackNamespace` first, because both dial webhooks.
 */
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ownKubeconfigPath } from "#cluster/state/api-servers.ts";
import { defaultSettings } from "#cluster/state/defaults.ts";
import { startManager } from "#control-plane/manager/manager.ts";
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { systemClock as clock, systemRandom as random } from "#lib/async/system-clock.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import { startUpstream } from "../../../scripts/upstream.ts";
import { serveApi } from "../../harness/api-node.ts";
import { Kubectl } from "../../harness/harness.ts";

/** The source has MicroK8s' Service range. `transport` leads to the target. */
export async function startClusters(
  cleanup: AsyncDisposableStack,
): Promise<{ source: Kubectl; target: Kubectl; transport: HttpHandler }> {
  const directory = cleanup.use(mkdtempDisposableSync(join(tmpdir(), "trivet-objects-"))).path;
  const upstream = await startUpstream({
    directory: join(directory, "source"),
    port: 0,
    serviceCidr: "10.152.183.0/24",
    controllers: true,
  });
  cleanup.defer(() => upstream.close());
  const dataDir = join(directory, "target");
  cleanup.adopt(await serveApi(dataDir), (node) => node.stop());
  const kubeconfig = ownKubeconfigPath(dataDir);
  const { handler } = cleanup.adopt(httpsTransport(readKubeconfig(kubeconfig).transport), (each) =>
    each.close(),
  );
  // These controllers are the only ones, and do not know the node's Raft term.
  const unfenced: HttpHandler = ({ headers: { "trivet-fence-term": _term, ...headers }, ...request }) =>
    handler({ ...request, headers });
  const manager = startManager({
    ...defaultSettings,
    client: createClient({ transport: unfenced, userAgent: "kube-controller-manager" }),
    onLeadership: (callback) => new MemoryBackend().onLeadership(callback),
    clock,
    random,
    logger: { debug() {}, info() {}, warn() {}, error() {} },
    nodeName: "new",
    trust: { rootCa: () => "a certificate" },
  });
  cleanup.defer(() => manager.close());
  const [source, target] = [new Kubectl(upstream.kubeconfigPath), new Kubectl(kubeconfig)];
  for (const each of [source, target]) await each.waitForServiceAccount();
  return { source, target, transport: handler };
}
