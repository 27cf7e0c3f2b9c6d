/**
 * Measures one client's writes to three servers, through the Kubernetes API. Trivet's servers are the complete nodes of a
 * lab, with a new cluster's settings. The peer is three kube-apiservers, each on its own etcd member as with kubeadm. They
 * use loopback, and have no audit log, controllers or kubelets. Both datastores use mutual TLS and the same disk.
 *
 *     npm run bench -- api-writes [--quick] [--rounds 9]
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { commandLineOf } from "#lib/host/processes.ts";
import { TestLab } from "../e2e/harness/lab.ts";
import { credentialsOf } from "../scripts/kubeconfig.ts";
import { enterLoopbackNamespace } from "../scripts/loopback.ts";
import { startUpstream } from "../scripts/upstream.ts";
import type { Upstream } from "../scripts/upstream.ts";
import { formatMedian, formatSpeedup, runAlternating } from "./api/alternating-rounds.ts";
import type { Connections } from "./api/connections.ts";
import { createRequest, sendRequests } from "./api/load.ts";
import type { Workload } from "./api/workloads.ts";
import { startCluster } from "./datastore/cluster.ts";
import { benchOptions } from "./datastore/options.ts";
import { Scratch } from "./datastore/scratch.ts";
import { printTable } from "./table.ts";

enterLoopbackNamespace();
const { quick, rounds } = benchOptions({ seconds: 1, rounds: 9 });
const [warmUpWrites, writesPerRound] = quick ? [200, 100] : [2000, 400];
// /tmp may be a tmpfs, on which etcd's flushes would cost nothing.
process.env["TMPDIR"] = "/var/lib";
const scratch = new Scratch("api-writes");

const etcd = await startCluster("etcd", scratch);
const apiServers: Upstream[] = [];
for (let member = 0; member < etcd.size; member++) apiServers.push(await startApiServer(member));
const upstreamPids = apiServers.flatMap(({ pids }, member) => [...pids, etcd.pid(member)]);
const lab = await TestLab.up(3);
const trivetPids = lab.nodes.map(({ pid }) => pid);

let written = 0;
const write = (connections: Connections, count: number, parallel: number) =>
  sendRequests(connections, count, parallel, () => createRequest("default", `write-${written++}`));
const workload: Workload = {
  metrics: [{ label: "creates, 1 client", unit: "/s" }],
  count: writesPerRound,
  run: async (connections) => [(await write(connections, writesPerRound, 1)).perSecond],
};

const [trivetLeader, etcdLeader] = await findLeaders();
const roles = ["the leader", "a follower"];
const targets = roles.flatMap((_, offset) => [
  {
    credentials: credentialsOf(join(lab.nodes[(trivetLeader + offset) % 3]!.dataDir, "kubeconfig")),
    pids: trivetPids,
  },
  { credentials: credentialsOf(apiServers[(etcdLeader + offset) % 3]!.kubeconfigPath), pids: upstreamPids },
]);
const results = await runAlternating(targets, { objects: warmUpWrites, rounds }, [workload], (each, count) =>
  write(each, count, 8),
);
assert.deepEqual(await findLeaders(), [trivetLeader, etcdLeader], "a leader changed during the run");
printTable(
  `One client's creates on three servers: medians of ${rounds} rounds`,
  ["the client's server", "Trivet", "kube-apiserver with etcd", "speedup (target: 1.5)", "CPU ms/request"],
  roles.map((role, index) => {
    const [own, peer] = [results[2 * index]![0]!, results[2 * index + 1]![0]!];
    const cpu = [own, peer].map((each) => each.cpuMsPerRequest.toFixed(2)).join(" / ");
    return [role, formatMedian(own), formatMedian(peer), formatSpeedup(own, peer), cpu];
  }),
);
process.exit(0);

function startApiServer(member: number): Promise<Upstream> {
  const args = commandLineOf(etcd.pid(member));
  const etcdFlag = (name: string) => args.find((each) => each.startsWith(`--${name}=`))!.split("=")[1]!;
  return startUpstream({
    directory: join(scratch.directory, `kube-apiserver-${member}`),
    port: 0,
    serviceCidr: "10.96.0.0/16",
    controllers: false,
    datastore: {
      "etcd-servers": etcdFlag("advertise-client-urls"),
      "etcd-cafile": etcdFlag("trusted-ca-file"),
      "etcd-certfile": etcdFlag("cert-file"),
      "etcd-keyfile": etcdFlag("key-file"),
    },
    // etcd 3.4 cannot serve streaming lists.
    flags: { "feature-gates": "WatchList=false" },
  });
}

/** Returns the indexes of Trivet's leader and etcd's. */
async function findLeaders(): Promise<[number, number]> {
  return [lab.nodes.indexOf(lab.node(await lab.leader())), await etcd.leader()];
}
