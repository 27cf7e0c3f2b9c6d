/** Verifies that a control-plane node that keeps running loses all access to its cluster. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import type { TestContext } from "node:test";
import * as v from "valibot";
import { defaultKeyPath, readKeyFile } from "#apiserver/encryption/own/key-files.ts";
import type { Authorities } from "#cluster/pki/authorities.ts";
import { readIssuedKeys } from "#cluster/pki/issued-keys.ts";
import { readAuthorities } from "#cluster/pki/key-state.ts";
import { issue } from "#cluster/pki/signing.ts";
import { sendCheckIn } from "#cluster/rotation/check-in/client.ts";
import { readBoxKeys } from "#cluster/rotation/box-keys.ts";
import { nodeKeyOf, openBox } from "#lib/crypto/sealed-box.ts";
import { must, waitFor, waitTimeoutMs } from "../../harness/harness.ts";
import type { Cluster } from "./cluster.ts";
import { collectCredentials } from "./credentials.ts";
import type { Credential } from "./credentials.ts";
import { findSecrets } from "./disk-search.ts";
import { assertKeysReplaced, readKeys } from "./inventory.ts";
import { findAccepted, findListeners, request } from "./listeners.ts";
import type { Listener } from "./listeners.ts";

/** These certificates are not meant for clients, so the positive control does not need a listener to accept them. */
const notForClients = ["pki/api-server", "pki/ca", "pki/peer-ca"];
const etcdctlOptions = { env: { ETCDCTL_API: "3" } };

/** Each check first succeeds with the node's credentials, and must fail after `lockOut`. Needs the etcd API. */
export async function verifyLockOut(
  t: TestContext,
  cluster: Cluster,
  lost: string,
  lockOut: () => Promise<unknown>,
): Promise<void> {
  const others = cluster.nodes().filter((node) => node !== lost);
  const keys = await readKeys(cluster);
  const credentials = await collectCredentials(cluster, lost);
  const authorities = readAuthorities(cluster.dataDir(lost));
  const listeners = await findListeners(cluster, others);
  await assertAccepted(listeners, credentials);
  const streams = await openStreams(t, cluster, credentials);
  await watchEtcdApi(cluster, lost);
  // Leave out the pods' connections. They have no certificate, so they carry no authority, and end when they are idle.
  const hostSockets = await cluster.lab.mustRun(lost, ["ss", "-Hnt"]);
  const connections = (await connectionsWith(cluster, lost, others)).filter((each) =>
    hostSockets.includes(each.split(" ")[1]!),
  );
  assert.notDeepEqual(connections, []);
  assert.notEqual(await countReadableBoxes(cluster, lost), 0);
  assert.ok(await reachesPod(cluster, lost));
  assert.deepEqual(
    streams.filter((each) => !each.isOpen()),
    [],
  );

  const startedMs = Date.now();
  await lockOut();
  t.diagnostic(`the lock-out took ${Date.now() - startedMs} ms`);
  cluster.removed.add(lost);

  const remaining = await findListeners(cluster, others);
  assert.deepEqual(await findAccepted(remaining, credentials), []);
  t.diagnostic(`${remaining.length} listeners refused ${credentials.length} credentials`);
  await waitFor("the open connections to be closed", async () => {
    assert.deepEqual(
      streams.filter((each) => each.isOpen()),
      [],
    );
    const open = await connectionsWith(cluster, lost, others);
    assert.deepEqual(
      connections.filter((each) => open.includes(each)),
      [],
    );
    return true;
  });
  assert.ok(!(await reachesPod(cluster, lost)), "the node is still in the pod network");
  await assertKeysReplaced(cluster, keys);
  assert.deepEqual(findSecrets(cluster.lab.pathOf(lost, "/"), await readKeys(cluster)), {});
  assert.equal(await countReadableBoxes(cluster, lost), 0);
  await assertNoCheckIn(cluster, authorities);
  // The listeners are not just broken.
  await assertAccepted(remaining, await collectCredentials(cluster, "n1"));
}

/** Every listener accepts a credential, every credential is accepted somewhere, and no probe succeeds without one. */
async function assertAccepted(listeners: Listener[], credentials: Credential[]): Promise<void> {
  const accepted = await findAccepted(listeners, credentials);
  assert.deepEqual(
    listeners.filter((each) => !accepted.some(({ listener }) => listener === each)),
    [],
  );
  const expected = [...notForClients, ...accepted.map(({ name }) => name)];
  assert.deepEqual(
    credentials.map(({ name }) => name).filter((name) => !expected.includes(name)),
    [],
  );
  assert.deepEqual(await findAccepted(listeners, [{ name: "no credential" }]), []);
}

/** A returning node exchanges a retired certificate for a new one. The retired CA's key must not be enough for that. */
async function assertNoCheckIn(cluster: Cluster, retired: Authorities): Promise<void> {
  for (const role of ["worker", "witness"] as const) {
    const { name, address } = cluster.lab.host(cluster.nodes(role)[0]!);
    const own = readIssuedKeys(cluster.dataDir(name), role);
    const checkIn = async (keys: typeof own) => {
      const message = {
        role,
        name,
        address,
        keys,
        force: false,
        nowMs: Date.now(),
        signal: AbortSignal.timeout(waitTimeoutMs),
      };
      return (await sendCheckIn(message, [cluster.endpoint("n1")])).status;
    };
    const { CN, O = [] } = new X509Certificate(own.tls.cert).toLegacyObject().subject;
    const { certificate: cert, key } = await issue(role === "worker" ? retired.cluster : retired.peer, {
      commonName: String(CN),
      organizations: [O].flat(),
      hosts: [name, address],
      usages: ["server", "client"],
      validDays: 1,
    });
    assert.equal(await checkIn({ ...own, formerKeys: [], tls: { ...own.tls, cert, key } }), "revoked");
    assert.equal(await checkIn(own), "confirmed");
  }
}

/** Opens watches and log streams, which no idle timeout ends, with credentials that a plain removal leaves valid. */
async function openStreams(t: TestContext, cluster: Cluster, credentials: Credential[]) {
  const streams: { name: string; isOpen(): boolean }[] = [];
  const [worker = ""] = cluster.nodes("worker");
  await cluster
    .kubectl()
    .ok([
      "create",
      "clusterrolebinding",
      "finder",
      "--clusterrole=cluster-admin",
      "--serviceaccount=default:default",
    ]);
  const targets = [
    { node: "n1", port: 16443, path: "/api/v1/secrets?watch=1&timeoutSeconds=3600" },
    { node: worker, port: 10250, path: `/containerLogs/default/on-${worker}/client?follow=true` },
  ];
  for (const target of targets)
    for (const credential of credentials.filter(({ name }) =>
      ["new administrator", "new token"].includes(name),
    )) {
      const name = `${target.path} with ${credential.name}`;
      // A kubelet caches denials.
      await waitFor(name, async () => {
        const { socket, response } = await request(
          { ...target, host: cluster.lab.host(target.node).address },
          credential,
        );
        t.after(() => void socket.destroy());
        assert.match(response, /^HTTP\/1.1 200 /);
        return streams.push({ name, isOpen: () => !socket.closed });
      });
    }
  return streams;
}

async function watchEtcdApi(cluster: Cluster, node: string): Promise<void> {
  const command = ["etcdctl", ...etcdFlags(cluster, "/var/lib/trivet"), "watch", "/trivet/nothing"];
  await cluster.lab.spawn(node, "etcdctl", command, { ...etcdctlOptions, once: true });
  await waitFor("etcdctl to connect", async () =>
    (await connectionsWith(cluster, node, ["n1"])).some((each) => each.includes(":12379 ")),
  );
}

/** Returns the TCP connections between `lost` and the `others`, as the others see them. */
async function connectionsWith(cluster: Cluster, lost: string, others: string[]): Promise<string[]> {
  const command = ["ss", "-Hnt", "state", "established", "dst", cluster.lab.host(lost).address];
  const lists = await Promise.all(others.map((node) => cluster.lab.mustRun(node, command)));
  return [...lists.join("").matchAll(/(\S+:\d+) +(\S+:\d+)/g)].map(([, local, peer]) => `${local} ${peer}`);
}

/** Counts the sealed boxes in the cluster's datastore that the node's keys open. */
async function countReadableBoxes(cluster: Cluster, node: string): Promise<number> {
  const dataDir = cluster.dataDir(node);
  const keys = [...readKeyFile(defaultKeyPath(dataDir)), nodeKeyOf(readBoxKeys(dataDir)!.secret)];
  const records = await must(
    "etcdctl",
    [...etcdFlags(cluster, cluster.dataDir("n1")), "get", "--prefix", "/trivet/"],
    etcdctlOptions,
  );
  const boxes = [...records.matchAll(/"box":"([^"]+)"/g)];
  return boxes.filter(([, box = ""]) => keys.some((key) => openBox(v.unknown(), box, key) !== undefined))
    .length;
}

function etcdFlags(cluster: Cluster, dataDir: string): string[] {
  return [
    `--endpoints=https://${cluster.lab.host("n1").address}:12379`,
    `--cacert=${dataDir}/etcd/ca.crt`,
    `--cert=${dataDir}/etcd/client.crt`,
    `--key=${dataDir}/etcd/client.key`,
    "--dial-timeout=60s",
    "--command-timeout=60s",
  ];
}

/** Reports whether the node's pings arrive in a pod of n1, even if no reply can return. */
async function reachesPod(cluster: Cluster, node: string): Promise<boolean> {
  const kubectl = cluster.kubectl();
  const address = await kubectl.ok(["get", "pod", "on-n1", "-o", "jsonpath={.status.podIP}"]);
  const countPings = async (): Promise<string> => {
    const counters = await kubectl.ok([
      "exec",
      "on-n1",
      "-c",
      "web",
      "--",
      "grep",
      "^Icmp:",
      "/proc/net/snmp",
    ]);
    const [names = [], values = []] = counters.split("\n").map((line) => line.split(" "));
    return values[names.indexOf("InEchos")]!;
  };
  const before = await countPings();
  await cluster.lab.run(node, ["busybox", "ping", "-c", "2", "-W", "1", address]);
  return (await countPings()) !== before;
}
