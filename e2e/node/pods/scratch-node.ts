/**
 * Starts a temporary ("scratch") node for kubelet tests: Trivet's control plane in this process, a separate containerd,
 * and either Trivet's kubelet ("agent") or the upstream kubelet.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { startAgent } from "#node/kubelet/agent.ts";
import { Cgroups } from "#node/kubelet/cgroups.ts";
import type { Containerd } from "#node/kubelet/containerd/supervisor.ts";
import { RuntimeClient } from "#node/kubelet/cri/runtime-client.ts";
import { freePort } from "#lib/testing/free-port.test-support.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import { createClient } from "#kube/client/client.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { issueCertificate, requestForKey } from "#cluster/pki/certificates.ts";
import { tlsAgentDialer } from "#apiserver/server/agent-dialer.ts";
import { trivetNodesGroup } from "#kube/contracts/node-identity.ts";
import { nodes, serviceAccounts } from "#kube/kinds/resources.ts";
import { startControlPlane } from "../../../scripts/serve-control-plane.ts";
import type { ControlPlane } from "../../../scripts/serve-control-plane.ts";
import { startUpstreamProgram } from "../../../scripts/upstream.ts";
import { quiet, startContainers } from "../../harness/containers.ts";
import { must, waitFor } from "../../harness/harness.ts";

export const nodeName = "scratch";
/** This address is added to the loopback interface, because a node's address cannot be 127.0.0.1. */
export const nodeAddress = "10.199.79.1";
export const cgroupParent = `/trivet-test-${process.pid}`;

export interface ScratchNode {
  /** A client with administrator permissions. */
  client: ApiClient;
  kubeconfigPath: string;
  runtime: RuntimeClient;
  /** Contains containerd's files and socket. */
  directory: string;
  /** Stops the kubelet, runs `work`, and starts a new kubelet, even after a failure: later tests share the node. */
  withoutAgent(work: () => Promise<unknown>): Promise<void>;
  /** Runs `work` while the API server refuses the kubelet's connections. */
  withoutApi(work: (withoutAgent: ScratchNode["withoutAgent"]) => Promise<unknown>): Promise<void>;
  close(): Promise<void>;
}

interface Environment {
  directory: string;
  plane: ControlPlane;
  socket: string;
  containerd: Containerd;
  isCutOff: boolean;
}

/** Resolves when the node accepts pods. `settings` has additional AgentOptions or KubeletConfiguration fields. */
export async function startScratchNode(
  implementation: "trivet" | "kubelet",
  settings = {},
): Promise<ScratchNode> {
  const cleanup = new AsyncDisposableStack();
  try {
    const environment = await prepare(cleanup);
    const start = () =>
      implementation === "trivet" ? startTrivet(environment, settings) : startKubelet(environment, settings);
    let agent = await start();
    cleanup.defer(() => agent.close());
    const runtime = cleanup.adopt(new RuntimeClient(environment.socket), (each) => each.close());
    const client = clientOf(environment.plane.api.handler, "admin", "system:masters");
    await waitFor("the node is Ready", async () => {
      await client.get(serviceAccounts, "default", "default");
      return !JSON.stringify((await client.get(nodes, undefined, nodeName))["spec"]).includes("not-ready");
    }).catch((error: unknown) => {
      if (implementation === "trivet") throw error;
      throw new Error(readFileSync(join(environment.directory, "kubelet.log"), "utf8").slice(-5000), {
        cause: error,
      });
    });
    const withoutAgent: ScratchNode["withoutAgent"] = async (work) => {
      await agent.close();
      try {
        await work();
      } finally {
        agent = await start();
      }
    };
    return {
      client,
      kubeconfigPath: environment.plane.kubeconfigPath,
      runtime,
      directory: environment.directory,
      withoutAgent,
      async withoutApi(work) {
        environment.isCutOff = true;
        await work(withoutAgent).finally(() => (environment.isCutOff = false));
      },
      close: () => cleanup.disposeAsync(),
    };
  } catch (error) {
    await cleanup.disposeAsync();
    throw error;
  }
}

async function prepare(cleanup: AsyncDisposableStack): Promise<Environment> {
  const directory = mkdtempSync("/tmp/trivet-node-");
  cleanup.defer(() => rmSync(directory, { recursive: true, force: true }));
  let credentials = { ca: "", cert: "", key: "" };
  const plane = await startControlPlane({
    directory,
    port: 0,
    serviceCidr: "10.96.0.0/16",
    verbose: false,
    agentDialer: tlsAgentDialer(() => credentials),
  });
  cleanup.defer(() => plane.close());
  const issued = await issueCertificate(plane.authority, {
    commonName: "kube-apiserver",
    organizations: ["system:masters"],
    hosts: [],
    usages: ["client"],
    validDays: 1,
  });
  credentials = { ca: plane.authority.certificate, cert: issued.certificate, key: issued.key };
  // containerd uses /k8s.io if the kubelet does not set a cgroup parent.
  for (const parent of [cgroupParent, "/k8s.io"]) cleanup.defer(() => new Cgroups(parent).removeAll());
  const containers = await startContainers(directory, "10.199.78.0/24");
  cleanup.defer(() => containers.close());
  const onLoopback = async (change: "add" | "del") => {
    await must("ip", ["address", change, `${nodeAddress}/32`, "dev", "lo"]);
  };
  await onLoopback("add");
  cleanup.defer(() => onLoopback("del"));
  mkdirSync(join(directory, "logs"));
  return {
    directory,
    plane,
    socket: containers.containerd.socket,
    containerd: containers.containerd,
    isCutOff: false,
  };
}

function clientOf(transport: HttpHandler, name: string, ...groups: string[]): ApiClient {
  const user = { name, groups: [...groups, "system:authenticated"] };
  return createClient({ transport, userAgent: "test", user });
}

/** Starts the kubelet's HTTPS server only if `settings` contains `serves`. The upstream kubelet always has one. */
async function startTrivet(environment: Environment, settings: object): Promise<{ close(): Promise<void> }> {
  const { directory, plane, socket, containerd } = environment;
  const transport: HttpHandler = (request) =>
    environment.isCutOff ? Promise.reject(new Error("connection refused")) : plane.api.handler(request);
  const issued = "serves" in settings ? await servingCertificate(plane) : undefined;
  return startAgent({
    client: clientOf(transport, `system:node:${nodeName}`, "system:nodes", trivetNodesGroup),
    requestForKey,
    nodeName,
    nodeIPs: [nodeAddress],
    containerdSocket: socket,
    rediscoverRuntimes: () => containerd.restartIfOutdated(),
    dataDir: join(directory, "agent"),
    logDir: join(directory, "logs"),
    cgroupParent,
    logger: quiet,
    leaseDurationSeconds: 40,
    leaseRenewMs: 10_000,
    clusterDns: ["10.96.0.10"],
    clusterDomain: "cluster.local",
    ...(issued && {
      serving: { port: 0, cert: issued.certificate, key: issued.key, clientCa: plane.authority.certificate },
    }),
    ...settings,
  });
}

function servingCertificate({ authority }: ControlPlane) {
  return issueCertificate(authority, {
    commonName: nodeName,
    hosts: [nodeName, nodeAddress],
    usages: ["server"],
    validDays: 1,
  });
}

async function startKubelet(
  { directory, plane, socket }: Environment,
  settings: object,
): Promise<{ close(): Promise<void> }> {
  const serving = await servingCertificate(plane);
  const file = (name: string, content: string): string => {
    writeFileSync(join(directory, name), content, { mode: 0o600 });
    return join(directory, name);
  };
  const configuration = {
    kind: "KubeletConfiguration",
    apiVersion: "kubelet.config.k8s.io/v1beta1",
    address: nodeAddress,
    port: await freePort(),
    healthzPort: 0,
    tlsCertFile: file("kubelet.crt", serving.certificate),
    tlsPrivateKeyFile: file("kubelet.key", serving.key),
    authentication: {
      x509: { clientCAFile: file("ca.crt", plane.authority.certificate) },
      webhook: { enabled: false },
    },
    authorization: { mode: "AlwaysAllow" },
    containerRuntimeEndpoint: `unix://${socket}`,
    cgroupDriver: "cgroupfs",
    // Otherwise the kubelet would take over /kubepods and kill its pods, which can belong to a real node on this host.
    cgroupsPerQOS: false,
    enforceNodeAllocatable: [],
    makeIPTablesUtilChains: false,
    failSwapOn: false,
    imageGCHighThresholdPercent: 100,
    evictionHard: { "nodefs.available": "0%", "imagefs.available": "0%" },
    podLogsDir: join(directory, "logs"),
    clusterDNS: ["10.96.0.10"],
    clusterDomain: "cluster.local",
    syncFrequency: "3s",
    ...settings,
  };
  return startUpstreamProgram("kubelet", directory, {
    kubeconfig: plane.kubeconfigPath,
    config: file("kubelet.json", JSON.stringify(configuration)),
    "root-dir": join(directory, "kubelet"),
    "hostname-override": nodeName,
    "node-ip": nodeAddress,
  });
}
