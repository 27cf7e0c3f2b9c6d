/** Follows MicroK8s' high-availability tutorial, and joins nodes as Ansible roles and cloud-init scripts do. */
import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { waitFor } from "../../harness/harness.ts";
import { createHosts, podWithVolume, skipUnlessHosts, webImage } from "./hosts.ts";
import type { Host } from "./hosts.ts";

describe("MicroK8s' commands on three nodes", { skip: skipUnlessHosts }, () => {
  const stack = new AsyncDisposableStack();
  after(() => stack.disposeAsync());
  const nodesOf = (host: Host): Promise<string> =>
    host.sh("sudo microk8s kubectl get nodes -o jsonpath='{.items[*].metadata.name}'");

  test("single nodes form a cluster, and leave it again", async (t) => {
    const { hosts } = await createHosts(stack, 3);
    const [n1, n2, n3] = hosts as [Host, Host, Host];
    const token = "0123456789abcdefghijklmnopqrstuv";
    const joinByToken = `microk8s join ${n1.address}:25000/${token} --skip-verify`;
    // A wait creates a missing node, even before the command is installed.
    await n1.sh("sudo trivet microk8s status --wait-ready");
    for (const host of hosts)
      await host.sh("sudo trivet microk8s install; sudo usermod -a -G microk8s $USER");
    n2.put("own.tar", await webImage("own:1"));
    await n2.sh(`microk8s images import own.tar
      microk8s enable hostpath-storage
      ${podWithVolume("mine")}
      microk8s kubectl exec mine -- sh -c "echo kept > /data/file"`);

    await t.test("a rejected node keeps its own cluster", async () => {
      await assert.rejects(n2.sh(joinByToken), /not known to this cluster/);
      const forWorkers = await n1.sh("sudo trivet add-node --worker --token-ttl 600 --format short");
      await assert.rejects(n2.sh(`microk8s join ${forWorkers}`), /volume of PVC default\/mine/);
      await assert.rejects(
        n2.sh(`microk8s join ${forWorkers} --keep-volumes`),
        /returning to the former cluster[^]*is for a worker/,
      );
      await waitFor(
        "its pod",
        async () => (await n2.run("microk8s kubectl exec mine -- cat /data/file")).stdout === "kept\n",
      );
    });

    await t.test("running nodes join with the printed command, or with a chosen token", async () => {
      const command = await n1.sh("microk8s add-node | grep -E -m1 'microk8s join [0-9.]+:25000/'");
      assert.equal(await n2.sh(`${command} --keep-volumes`), "Successfully joined the cluster.");
      await assert.rejects(n3.sh(command), /already used/);
      await n1.sh(`microk8s add-node --token ${token} --token-ttl 315360000`);
      await n3.sh(joinByToken);
      assert.match((await n3.run(joinByToken)).stdout, /already known to dqlite/);
      assert.match(await n2.sh("microk8s kubectl get nodes"), /n1 +Ready[^]*n2 +Ready[^]*n3 +Ready/);
      await waitFor("high availability", async () =>
        /^high-availability: yes\n  datastore master nodes:( [\d.]+:19001){3}\n  datastore standby nodes: none$/m.test(
          await n1.sh("sudo microk8s status"),
        ),
      );
    });

    await t.test("ha-conf sets the failure domain", async () => {
      await n2.sh(
        'echo "failure-domain=42" > /var/snap/microk8s/current/args/ha-conf; microk8s.stop; microk8s.start',
      );
      await waitFor("the domain", async () =>
        /^n2 .* 42$/m.test((await n1.run("sudo trivet status")).stdout),
      );
    });

    await t.test(
      "the sample application answers on localhost, and reset leaves a cluster alone",
      async () => {
        n1.put("bot.tar", await webImage("tutorial/microbot:v1"));
        await n1.sh(`microk8s images import < bot.tar
        microk8s kubectl create deployment microbot --image=tutorial/microbot:v1
        microk8s kubectl scale deployment microbot --replicas=3
        microk8s kubectl expose deployment microbot --type=NodePort --port=80 --name=bot
        microk8s reset
        microk8s kubectl rollout status deployment/microbot --timeout=180s`);
        const port = await n1.sh("microk8s kubectl get service bot -o jsonpath={..nodePort}");
        for (const host of hosts)
          await waitFor(
            "the page",
            async () => (await host.run(`curl -sm5 127.0.0.1:${port}/healthz`)).stdout === "ok\n",
          );
      },
    );

    await t.test("a node that leaves runs alone, with its images and volumes", async () => {
      await assert.rejects(n1.sh(`microk8s remove-node ${n2.address}`), /node "n2" has not left/);
      await assert.rejects(n2.sh("microk8s leave"), /PVC default\/mine[^]*imported image \S+own:1/);
      await n2.sh("microk8s leave --keep-volumes");
      await n1.sh(`microk8s remove-node ${n2.address}`);
      assert.deepEqual([await nodesOf(n1), await nodesOf(n2)], ["n1 n3", "n2"]);
      await n2.sh(
        "microk8s kubectl run own --image own:1 --image-pull-policy Never; microk8s kubectl wait --for=condition=Ready pod/own --timeout=180s",
      );
      assert.match(await n2.sh("sudo trivet volumes"), /default\/mine +20Mi +orphaned/);
      assert.match(await n2.sh("microk8s leave"), /already a single-node/);
      await assert.rejects(
        n3.sh(await n2.sh("microk8s add-node --format short")),
        /run "microk8s leave" first/,
      );
    });

    await t.test("the same token admits a worker, which leaves and is removed by its address", async () => {
      await n2.sh(`${joinByToken} --worker --keep-volumes`);
      assert.match(
        await n2.sh("microk8s status --wait-ready 2>&1"),
        /^This MicroK8s deployment is acting as a node in a cluster\.\n/,
      );
      await n2.sh("microk8s leave --keep-volumes");
      assert.equal(
        await n1.sh(`sudo trivet remove-node ${n2.address} --keep-volumes`),
        "node n2 was removed from the cluster",
      );
      assert.deepEqual([await nodesOf(n1), await nodesOf(n2)], ["n1 n3", "n2"]);
    });
  });
});
