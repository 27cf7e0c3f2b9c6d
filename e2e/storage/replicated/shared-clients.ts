/** One pod on each guest, which keeps appending numbers to its own file in each of two shared volumes. */
import assert from "node:assert/strict";
import type { Pod } from "#kube/kinds/resources.ts";
import type { GuestCluster } from "../../guests/cluster.ts";
import type { Guest } from "../../guests/guest.ts";
import { waitFor } from "../../harness/harness.ts";
import { postgresImage } from "../../harness/postgres.ts";
import type { Scenario } from "./scenario.ts";

export const sharedClaims = ["data", "other"];

/** The files stay open. A number is logged once both are flushed, and any error fails the pod. */
const writer = `exec 3>/data/$0 4>/other/$0
while n=$((n + 1)); do echo $n >&3; echo $n >&4; sync /data/$0 /other/$0; echo $n; sleep 0.5; done`;

export class SharedClients {
  readonly #cluster: GuestCluster;
  readonly #app: Scenario;

  constructor(cluster: GuestCluster, app: Scenario) {
    this.#cluster = cluster;
    this.#app = app;
  }

  /** The scheduler places the pod, so the volumes must be available on the guest's node. */
  start({ name }: Guest): Promise<void> {
    const volumeMounts = sharedClaims.map((claim) => ({ name: claim, mountPath: `/${claim}` }));
    return this.#app.apply("v1", "Pod", name, {
      restartPolicy: "Never",
      terminationGracePeriodSeconds: 1,
      nodeSelector: { "kubernetes.io/hostname": name },
      tolerations: [{ operator: "Exists" }],
      securityContext: { runAsUser: 1000 },
      containers: [{ name: "app", image: postgresImage, command: ["sh", "-ec", writer, name], volumeMounts }],
      volumes: sharedClaims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } })),
    });
  }

  async shell({ name }: Guest, script: string): Promise<string> {
    const args = ["-n", this.#app.namespace, "exec", name, "--", "sh", "-ec", script];
    return (await this.#cluster.kubectl(args)).trim();
  }

  /** Waits until each pod has written more, and checks from another node that no acknowledged number is missing. */
  async assertWriting(guests: readonly Guest[]): Promise<void> {
    const counts = await Promise.all(
      guests.map((guest) => waitFor(`a write on ${guest.name}`, () => this.#acknowledged(guest))),
    );
    for (const [index, guest] of guests.entries()) {
      const before = counts[index]!;
      await waitFor(
        `more writes on ${guest.name}`,
        async () => (await this.#acknowledged(guest)) > before + 1,
      );
      const expected = Array.from({ length: before + 2 }, (_, at) => at + 1);
      const files = sharedClaims.map((claim) => `/${claim}/${guest.name}`).join(" ");
      const found = await this.shell(guests.at(index - 1)!, `head -qn ${expected.length} ${files}`);
      assert.deepEqual(found.split("\n").map(Number), [...expected, ...expected]);
    }
  }

  /** Locks a file until the result is disposed. The image has no flock, so the guest uses the pod's mount. */
  async holdLock(guest: Guest): Promise<AsyncDisposable> {
    const unit = `lock-${this.#app.namespace}`;
    await guest.must(
      `systemd-run --collect --unit=${unit} flock ${await this.#lockPath(guest)} sleep infinity`,
    );
    return {
      [Symbol.asyncDispose]: async () => {
        await guest.run(`systemctl stop ${unit}`);
      },
    };
  }

  async isLocked(guest: Guest): Promise<boolean> {
    const { code, stderr } = await guest.run(`flock --nonblock ${await this.#lockPath(guest)} true`);
    assert.equal(stderr, "");
    return code === 1;
  }

  async #lockPath({ name }: Guest): Promise<string> {
    const { metadata } = await this.#cluster.get<Pod>(this.#podPath(name));
    return `/var/lib/kubelet/pods/${metadata.uid}/volumes/trivet.dev~local/${await this.#app.volumeId()}/mount/lock`;
  }

  #acknowledged({ name }: Guest): Promise<number> {
    return this.#cluster.get<number>(`${this.#podPath(name)}/log?tailLines=1`);
  }

  #podPath(name: string): string {
    return `/api/v1/namespaces/${this.#app.namespace}/pods/${name}`;
  }
}
