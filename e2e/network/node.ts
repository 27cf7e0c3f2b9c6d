/**
 * Runs only a node's networking (pod network, service proxy and DNS), for `network.test.ts`. Its API server is
 * loaded from `objects.json` in the data directory whenever that file changes.
 */
import { randomUUID } from "node:crypto";
import { readFileSync, watch, writeFileSync } from "node:fs";

import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { ReachabilityTracker } from "#network/liveness/reachability-tracker.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { prepareCni } from "#network/cni/node-cni.ts";
import { removeNetwork, startNetwork } from "#network/manager/start.ts";
import { hostRunner } from "#network/kernel/tools.ts";
import { DnsAccess } from "#network/policy/dns-access.ts";
import { DnsFrontend } from "#network/dns/frontend.ts";
import { startNodeDns } from "#network/dns/node-dns.ts";

const dataDir = "/var/lib/trivet";
const [nodeName, nodeIP] = process.argv.slice(2) as [string, string];
const log = (message: string, fields?: unknown) => console.log(message, JSON.stringify(fields ?? {}));
const logger = { debug: log, info: log, warn: log, error: log };

const api = new TestApi();
let known = new Map<string, { plural: string; key: string; text: string; uid: string }>();
const load = () => {
  const objects = JSON.parse(readFileSync(`${dataDir}/objects.json`, "utf8")) as Record<string, KubeObject[]>;
  const current: typeof known = new Map();
  for (const [collection, list] of Object.entries(objects)) {
    const plural = collection.split("/").at(-1)!;
    for (const object of list) {
      const { namespace, name } = object.metadata;
      const key = namespace === undefined ? name! : `${namespace}/${name}`;
      const id = `${collection} ${key}`;
      const text = JSON.stringify(object);
      // An object that returns needs a new UID, because informers ignore those of deleted objects.
      const uid = known.get(id)?.uid ?? randomUUID();
      if (known.get(id)?.text !== text) api.put(plural, { ...object, metadata: { ...object.metadata, uid } });
      current.set(id, { plural, key, text, uid });
    }
  }
  for (const [id, { plural, key }] of known) if (!current.has(id)) api.remove(plural, key);
  known = current;
};
watch(dataDir, (_, name) => name === "objects.json" && load());
load();

const { client } = api;
const reachability = new ReachabilityTracker(systemClock, logger);
const cni = await prepareCni({
  paths: nodePaths(dataDir),
  layout: "private",
  isExternal: false,
  findOtherKubelet: () => undefined,
  clock: systemClock,
  logger,
});
const frontend = new DnsFrontend({ dnsServiceIP: "10.43.0.10", nodeIP, clock: systemClock, logger });
const dnsAccess = new DnsAccess({ clusterCidr: "10.42.0.0/16", run: hostRunner, clock: systemClock, logger });
const network = await startNetwork({
  dnsAccess,
  client,
  nodeName,
  nodeIP,
  clusterCidr: "10.42.0.0/16",
  serviceCidr: "10.43.0.0/16",
  ownServiceIPs: ["10.43.0.10"],
  servedPorts: [10_250],
  localhostNodePorts: nodeName === "n2",
  onNftablesChange: () => frontend.repair(),
  machines: reachability,
  configureCni: cni.configure,
  cniDataDir: "/var/lib/trivet/cni/data",
  clock: systemClock,
  logger,
});
const { gatewayIP } = await network.ready;
const dns = startNodeDns(frontend, {
  client,
  nodeName,
  clusterDomain: "cluster.local",
  dnsServiceIP: "10.43.0.10",
  upstreams: [],
  mayForward: dnsAccess.mayForward,
  avoids: (ip) => reachability.avoidance.covers(ip),
  clock: systemClock,
  logger,
});
await dns.attach(network.nodes);
dns.moveTo(gatewayIP);
writeFileSync(`${dataDir}/ready.json`, JSON.stringify(await network.ready));
process.once("SIGTERM", async () => {
  await dns.close();
  await frontend.close();
  await network.close();
  await removeNetwork();
  process.exit(0);
});
