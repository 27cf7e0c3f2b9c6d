/**
 * Starts a temporary ("scratch") node for tests of volumes, logs and images: a control plane and a kubelet ("agent") in
 * the test process, with a real containerd. All files are in a temporary directory.
 */
import { mkdir, mkdtemp } from "node:fs/promises";
import { join } from "node:path";
import { startAgent } from "#node/kubelet/agent.ts";
import { Cgroups } from "#node/kubelet/cgroups.ts";
import { removeTree } from "#lib/host/remove-tree.ts";
import { demoImageName } from "#node/kubelet/images/images.ts";
import type { Container, Pod, PodSpec } from "#node/kubelet/types.ts";
import { unmountBelow } from "#node/volumes/mounts.ts";
import { createClient } from "#kube/client/client.ts";
import { pods, serviceAccounts } from "#kube/kinds/resources.ts";
import { issueCertificate, requestForKey } from "#cluster/pki/certificates.ts";
import { tlsAgentDialer } from "#apiserver/server/agent-dialer.ts";
import { startControlPlane } from "../../../scripts/serve-control-plane.ts";
import { quiet, startContainers } from "../../harness/containers.ts";
import { Kubectl, must, waitFor } from "../../harness/harness.ts";

export type ScratchNode = Awaited<ReturnType<typeof startScratchNode>>;

export const nodeName = "scratch";

/** Disposing of `stack` stops everything that was started, even after a partial failure. */
export async function startScratchNode(
  stack: AsyncDisposableStack,
  subnet: string,
  { isOnOverlay = false } = {},
) {
  const closing = <T extends { close(): Promise<void> }>(part: T) => stack.adopt(part, () => part.close());
  const directory = stack.adopt(await mkdtemp("/tmp/trivet-files-"), removeTree);
  // A real node makes all host mounts shared. The test shares only its own directory.
  stack.defer(() => unmountBelow(directory));
  await must("mount", ["--bind", "--make-private", directory, directory]);
  await must("mount", ["--make-shared", directory]);
  if (isOnOverlay) {
    const script = `cd "$0"; mkdir lower upper work containerd
      mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work overlay containerd`;
    await must("sh", ["-ec", script, directory]);
  }
  const tls = { ca: "", cert: "", key: "" };
  const agentDialer = tlsAgentDialer(() => tls);
  const controlPlane = closing(
    await startControlPlane({ directory, port: 0, serviceCidr: "10.96.0.0/16", verbose: false, agentDialer }),
  );
  // The kubelet, the API server's kubelet client and the test servers share one certificate.
  const { certificate, key } = await issueCertificate(controlPlane.authority, {
    commonName: nodeName,
    organizations: ["system:masters"],
    hosts: [nodeName, "127.0.0.1"],
    usages: ["server", "client"],
    validDays: 1,
  });
  Object.assign(tls, { ca: controlPlane.authority.certificate, cert: certificate, key });
  const clientOf = (name: string, group: string) =>
    createClient({
      transport: controlPlane.api.handler,
      userAgent: name,
      user: { name, groups: [group, "system:authenticated"] },
    });
  const cgroupParent = `/trivet-test-${process.pid}`;
  stack.defer(() => new Cgroups(cgroupParent).removeAll());
  const { containerd } = closing(await startContainers(directory, subnet));
  const varLog = join(directory, "log");
  await mkdir(varLog);
  closing(
    await startAgent({
      client: clientOf(`system:node:${nodeName}`, "system:nodes"),
      requestForKey,
      nodeName,
      nodeIPs: ["127.0.0.1"],
      containerdSocket: containerd.socket,
      dataDir: join(directory, "agent"),
      logDir: join(directory, "pod-logs"),
      nodeLogDir: varLog,
      cgroupParent,
      logger: quiet,
      leaseDurationSeconds: 40,
      leaseRenewMs: 10_000,
      clusterDns: ["10.96.0.10"],
      clusterDomain: "cluster.local",
      serving: { port: 0, host: "127.0.0.1", cert: certificate, key, clientCa: tls.ca },
    }),
  );
  const client = clientOf("admin", "system:masters");
  const kubectl = new Kubectl(controlPlane.kubeconfigPath);
  await waitFor("the default ServiceAccount", () => client.get(serviceAccounts, "default", "default"));
  return {
    directory,
    containerd,
    varLog,
    tls,
    client,
    kubectl,
    /** Creates a pod. Resolves once each container has started or reports why it cannot start. */
    async run(name: string, spec: PodSpec): Promise<Pod> {
      const metadata = { name, namespace: "default" };
      await client.create<Pod>(pods, {
        apiVersion: "v1",
        kind: "Pod",
        metadata,
        spec: { nodeName, terminationGracePeriodSeconds: 1, ...spec },
      });
      return waitFor(`the containers of ${name}`, async () => {
        const pod = await client.get<Pod>(pods, "default", name);
        const reasons = pod.status?.containerStatuses?.map(({ state }) => state?.waiting?.reason);
        return (
          reasons?.every((reason) => reason !== "ContainerCreating" && reason !== "PodInitializing") && pod
        );
      });
    },
    sh: (pod: string, script: string, container = "main") =>
      kubectl.ok(["exec", pod, "-c", container, "--", "sh", "-ec", script]),
  };
}

/** Builds a container that runs the script. The default script waits for SIGTERM. */
export function shell(more: Partial<Container>, script = "trap exit TERM; sleep 3600 & wait"): Container {
  return {
    name: "main",
    image: demoImageName,
    imagePullPolicy: "Never",
    command: ["sh", "-c", script],
    ...more,
  };
}
