/**
 * Starts a control plane with hollow nodes (simulated kubelets, as in Kubemark), for client tests that need no real
 * containers.
 */
import { createClient } from "#kube/client/client.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { HollowAgents } from "#lab/hollow/agents.ts";
import { startControlPlane } from "../../scripts/serve-control-plane.ts";

export interface HollowCluster {
  kubeconfigPath: string;
  close(): Promise<void>;
}

export async function startHollowCluster(options: {
  directory: string;
  nodes: number;
}): Promise<HollowCluster> {
  const { directory, nodes } = options;
  const controlPlane = await startControlPlane({
    directory,
    port: 0,
    serviceCidr: "10.96.0.0/16",
    verbose: false,
  });
  const noop = (): void => undefined;
  const kubelets = new HollowAgents({
    client: createClient({
      transport: controlPlane.api.handler,
      userAgent: "hollow",
      user: { name: "hollow", groups: ["system:masters", "system:authenticated"] },
    }),
    clock: systemClock,
    random: systemRandom,
    logger: { debug: noop, info: noop, warn: noop, error: console.error },
    count: nodes,
    delays: { startMs: 100, stopMs: 50 },
  });
  const close = async (): Promise<void> => {
    kubelets.stop();
    await controlPlane.close();
  };
  try {
    await kubelets.start();
  } catch (error) {
    await close();
    throw error;
  }
  return { kubeconfigPath: controlPlane.kubeconfigPath, close };
}
