/**
 * Runs a node's DNS and its failover rules in an empty network namespace, next to other users of port 53, and prints
 * who answers in each state. Loopback addresses stand for the bridge and for another node. The argument is the IP family.
 */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { connect } from "node:net";
import { decode, encode } from "dns-packet";

import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { createInformer } from "#kube/client/informer.ts";
import { networkConditions } from "#kube/contracts/conditions.ts";
import type { IpFamily } from "#kube/kinds/ip-families.ts";
import * as resources from "#kube/kinds/resources.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { waitUntil } from "#lib/async/wait.ts";
import type { Clock } from "#lib/base/ports.ts";
import { readConfinement } from "#lib/host/confinement.ts";
import { compileFailover } from "#network/dns/compile-failover.ts";
import { serverPort } from "#network/dns/compile-redirect.ts";
import { DnsFrontend } from "#network/dns/frontend.ts";
import { listen } from "#network/dns/listener.ts";
import { startNodeDns } from "#network/dns/node-dns.ts";
import { familySyntax } from "#network/kernel/family-syntax.ts";
import { batch, hostRunner as run, nft } from "#network/kernel/tools.ts";
import { emptyRuleset, renderRuleset } from "#network/nftables/ruleset.ts";
import type { Node } from "#network/state/objects.ts";

const family = process.argv[2] as IpFamily;
const { ip } = familySyntax[family];
const address = (number: number) => (family === "IPv4" ? `192.0.2.${number}` : `2001:db8::${number}`);
const [serviceIP, nodeIP, peerIP, strangerIP] = [address(10), address(1), address(2), address(3)];
const own = [serviceIP, nodeIP, peerIP, strangerIP];
await batch(run, "ip", ["link set lo up", ...own.map((each) => `addr add ${each} dev lo`)]);

const api = new TestApi();
for (const [name, each] of Object.entries({ n1: nodeIP, n2: peerIP }))
  api.put("nodes", { metadata: { name }, status: { addresses: [{ type: "InternalIP", address: each }] } });
const logger = { debug() {}, info() {}, warn: console.error, error: console.error };
const nodes = createInformer<Node>({
  client: api.client,
  clock: systemClock,
  logger,
  resource: resources.nodes,
});
const condition = () =>
  nodes.get("n1")?.status?.conditions?.find(({ type }) => type === networkConditions.dns);

/** Timers wait for this promise, as if the process hung. */
let awake = Promise.resolve();
const clock: Clock = {
  ...systemClock,
  setTimer: (delayMs, fire) => systemClock.setTimer(delayMs, () => void awake.then(fire)),
};
const fixedSocket = createSocket(family === "IPv4" ? "udp4" : "udp6").bind(4000);
const seen: Record<string, unknown> = {};
let lastId = 0;

await listen(family === "IPv4" ? "0.0.0.0" : "::", 53, answerAs("host"));
await listen(strangerIP, 5353, answerAs("container"));
await listen(peerIP, serverPort, answerAs("peer"));
// This leaves a conntrack entry, like a query before an upgrade or during a firewall reload.
await nft(
  run,
  `table ${ip} firewall { chain output { type filter hook output priority 0; ct state invalid drop; }; }`,
);
await overReusedPort(serviceIP, 53);
await writeRules([{ ip: peerIP, port: serverPort }]);

const squatter = await listen(serviceIP, serverPort, answerAs("squatter"));
const frontendOptions = { dnsServiceIP: serviceIP, nodeIP, hasExternalCni: true, clock, logger };
const frontend = new DnsFrontend(frontendOptions);
const dns = startNodeDns(frontend, {
  ...frontendOptions,
  client: api.client,
  nodeName: "n1",
  isWorker: true,
  clusterDomain: "cluster.local",
  upstreams: [],
  avoids: () => false,
});
await dns.attach(nodes);
seen["condition"] = (await until(condition))?.message;
await expect("port taken", "peer");
await squatter.close();
await expect("started", "local");
seen["condition removed"] = await until(() => condition() === undefined);
seen["node address"] = await answers(nodeIP);
seen["from a peer"] = await overTcp(nodeIP, serverPort, peerIP);
seen["from a stranger"] = await overTcp(nodeIP, serverPort, strangerIP);
seen["translated"] = await answers(serviceIP, 1053);

const hang = Promise.withResolvers<void>();
awake = hang.promise;
await expect("hanging", "peer");
hang.resolve();
await expect("resumed", "local");

await nft(run, `delete table ${ip} trivet-dns`);
frontend.repair();
await expect("rules removed", "local");

await dns.close();
await frontend.close();
await expect("stopped", "peer");
await writeRules([]);
seen["stopped, alone"] = await Promise.all([overUdp(serviceIP, 53), overTcp(serviceIP, 53)]);

const next = new DnsFrontend(frontendOptions);
await new Promise((resolve) => (next.onResult = resolve));
const waiting = overUdp(serviceIP, 53, 20_000);
seen["starting, alone"] = await overUdp(serviceIP, 53);
next.serve(answerAs("next"));
if (!(await readConfinement()).isInUserNamespace) seen["waited"] = await waiting;
await next.close();

// An earlier release replaces the Service table, and listens on port 53.
await nft(run, `delete table ${ip} trivet-services; delete table ${ip} docker`);
seen["rolled back"] = await until(async () => (await overUdp(serviceIP, 53)) === "host");
console.log(JSON.stringify(seen));
process.exit(0);

/** Writes the failover rules, and DNAT rules like those of Docker and of host ports. */
async function writeRules(peers: { ip: string; port: number }[]): Promise<void> {
  const chains = compileFailover({ serviceIP, gatewayIP: undefined, peers, sourceNat: `snat to ${nodeIP}` });
  const ruleset = { ...emptyRuleset(`${ip} trivet-services`), chains: new Map(Object.entries(chains)) };
  const toPort = "meta l4proto { tcp, udp } th dport";
  const target = (each: string) => (family === "IPv4" ? each : `[${each}]`);
  await nft(
    run,
    `${renderRuleset(ruleset)}
    table ${ip} docker { chain output { type nat hook output priority -100;
      fib daddr type local ${toPort} 53 dnat to ${target(strangerIP)}:5353
      ${toPort} 1053 dnat to ${target(serviceIP)}:53
    }; }`,
  );
}

async function expect(state: string, server: string): Promise<void> {
  await until(async () => {
    const all = (seen[state] = await answers(serviceIP));
    return all.every((each) => each === server);
  });
}

function until<T>(check: () => T | false | undefined | Promise<T | false>): Promise<T | undefined> {
  return waitUntil(check, { timeoutMs: 20_000 });
}

/** Returns who answers over UDP from a new and from a reused port, and over TCP. */
function answers(host: string, port = 53): Promise<string[]> {
  return Promise.all([overUdp(host, port), overReusedPort(host, port), overTcp(host, port)]);
}

async function overUdp(host: string, port: number, timeoutMs?: number): Promise<string> {
  await using socket = createSocket(family === "IPv4" ? "udp4" : "udp6");
  socket.connect(port, host, () => socket.send(query()));
  return await outcomeOf(
    once(socket, "message", deadline(timeoutMs)).then(([reply]) => serverOf(reply as Buffer)),
  );
}

function overReusedPort(host: string, port: number): Promise<string> {
  fixedSocket.send(query(), port, host);
  return outcomeOf(once(fixedSocket, "message", deadline()).then(([reply]) => serverOf(reply as Buffer)));
}

async function overTcp(host: string, port: number, localAddress?: string): Promise<string> {
  const socket = connect({ host, port, ...(localAddress && { localAddress }) });
  const message = query();
  socket.write(Buffer.concat([Buffer.of(0, message.length), message]));
  const reply = once(socket, "data", deadline()).then(([bytes]) => serverOf((bytes as Buffer).subarray(2)));
  return outcomeOf(reply).finally(() => socket.destroy());
}

function outcomeOf(server: Promise<string>): Promise<string> {
  return server.catch(({ code }: NodeJS.ErrnoException) => (code === "ABORT_ERR" ? "nobody" : code!));
}

function deadline(timeoutMs = 1_000): { signal: AbortSignal } {
  return { signal: AbortSignal.timeout(timeoutMs) };
}

function query(): Buffer {
  return encode({ id: ++lastId, questions: [{ type: "SOA", name: "cluster.local" }] });
}

function serverOf(reply: Buffer): string {
  const [answer] = decode(reply).answers!;
  return answer?.type === "CNAME" ? answer.data : answer?.type === "SOA" ? "local" : "error";
}

function answerAs(server: string): (message: Buffer) => Buffer {
  return (message) => {
    const { id, questions } = decode(message);
    return encode({ id, type: "response", questions, answers: [{ type: "CNAME", name: "a", data: server }] });
  };
}
