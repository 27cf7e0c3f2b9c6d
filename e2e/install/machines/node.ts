/** Runs an administrator's commands against the Trivet node in the Debian VM of an installation test. */
import assert from "node:assert/strict";
import type { ContainerStatus, Pod } from "#node/kubelet/types.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { waitFor } from "../../harness/harness.ts";
import type { Machine } from "./machine.ts";

export const trivet = "/opt/trivet/trivet";
export const install = "apt-get update -qq; DEBIAN_FRONTEND=noninteractive apt-get install -qq";

/** A command prefix that runs in a network namespace, which simulates another host on the VM's LAN. */
const neighbour = `test -e /run/netns/neighbour || {
  ip netns add neighbour
  ip link add eth1 up type veth peer name eth0 netns neighbour
  ip address add 192.0.2.1/24 dev eth1
  printf 'address add 192.0.2.2/24 dev eth0\\nlink set eth0 up\\nroute add default via 192.0.2.1\\n' | ip -n neighbour -batch -
}
ip netns exec neighbour`;

export class NodeOnMachine {
  readonly #machine: Machine;
  #demoUrl = "";

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  /** Starts the node (`trivet up`) and the sample web application (`trivet demo`) with sudo, as an ordinary user. */
  async upWithDemo(): Promise<void> {
    const output = await this.#machine.must(`su - debian -c 'sudo ${trivet} up && sudo ${trivet} demo'`);
    this.#demoUrl = /The demo is available at (\S+)/.exec(output)?.[1] ?? assert.fail(output);
  }

  /** Creates a pod with one container, which by default sleeps and ignores SIGTERM. */
  async create(name: string, container: object, spec: object = {}): Promise<void> {
    const containers = [{ name: "main", image: demoImage, command: ["sleep", "86400"], ...container }];
    const pod = { apiVersion: "v1", kind: "Pod", metadata: { name }, spec: { ...spec, containers } };
    await this.#machine.must(`kubectl create --validate=false -f - <<'END'\n${JSON.stringify(pod)}\nEND`);
  }

  /** Like `create`, but waits until the pod is Ready. */
  async start(name: string, container: object, spec: object = {}): Promise<void> {
    await this.create(name, container, spec);
    await this.#machine.must(`kubectl wait --for=condition=Ready --timeout=180s pod/${name}`);
  }

  exec(pod: string, command: string): Promise<string> {
    return this.#machine.must(`kubectl exec ${pod} -- ${command}`);
  }

  /** Waits until a field of the pod's status is set, and returns it. */
  awaitStatus(pod: string, path: string): Promise<string> {
    const get = `kubectl get pod ${pod} -o jsonpath='{.status.${path}}'`;
    return waitFor(`${path} of ${pod}`, async () => (await this.#machine.must(get)) || undefined);
  }

  /**
   * Reboots the VM, and checks that each container restarts exactly once. Returns the seconds from the start of the
   * node's process to the start of the last container.
   */
  async reboot(): Promise<number> {
    const containers = async () => {
      const { items } = JSON.parse(await this.#machine.must("kubectl get pods -o json")) as { items: Pod[] };
      return items.flatMap(({ status }) => status?.containerStatuses ?? []);
    };
    const before = await containers();
    await this.#machine.reboot();
    const now = await waitFor("all containers run again", async () => {
      const all = await containers();
      const isNew = (each: ContainerStatus) => before.every((old) => old.containerID !== each.containerID);
      return all.every((each) => each.state?.running && isNew(each)) && all;
    });
    assert.deepEqual(
      now.map(({ restartCount }) => restartCount - 1),
      before.map(({ restartCount }) => restartCount),
    );
    const began = await this.#machine.must(
      "systemctl show --value --timestamp=unix -p ExecMainStartTimestamp trivet",
    );
    const lastMs = Math.max(...now.map(({ state }) => Date.parse(state?.running?.startedAt ?? "")));
    return lastMs / 1000 - Number(began.slice(1));
  }

  /**
   * Waits until the VM and its neighbour reach the demo, and the pod reaches DNS, the demo's Service and the API.
   */
  async awaitNetwork(pod: string): Promise<void> {
    const get = "timeout 10 busybox wget -qO-";
    const inPod = `kubectl exec ${pod} --`;
    for (const command of [
      `${get} ${this.#demoUrl}`,
      `${neighbour} ${get} ${this.#demoUrl}`,
      `${inPod} ${get} http://trivet-demo/`,
    ])
      assert.match(await waitFor(command, () => this.#machine.must(command)), /It stands/);
    await this.exec(pod, "nc -w 10 kubernetes 443 -e true");
  }

  /** Resets the node, and checks that nothing remains. */
  async reset(): Promise<void> {
    const output = await this.#machine.must(`${trivet} reset --yes 2>&1`);
    const leftovers = await this.#leftovers();
    assert.equal(leftovers, "", `${output}\n\nThe reset left:\n${leftovers}`);
  }

  /** Lists Trivet's files, units, processes, mounts, devices and firewall rules, one per line. */
  async #leftovers(): Promise<string> {
    const { stdout } = await this.#machine.run(`
      ls -d /var/lib/trivet* /etc/systemd/system/{,*/}trivet* /sys/fs/cgroup/kubepods /var/log/{pods,containers}/*
      systemctl list-units --all --no-legend 'trivet*'
      pgrep -l containerd-shim
      { cat /proc/mounts; ip link; nft list ruleset; iptables-save; } | grep -v hostfs | grep -i 'trivet\\|CNI-'`);
    return stdout;
  }
}
