/** The state of one simulation, and the activity of its kernels and pods. */
import { initialStatus } from "#storage/replication/protocol/verification.ts";
import { SeededRandom } from "../seeded-random.ts";
import { handshake, transmit } from "./connection.ts";
import { Datastore } from "./datastore.ts";
import { Host } from "./host.ts";
import { Invariants } from "./invariants.ts";

export class World {
  readonly random: SeededRandom;
  readonly hosts: Host[];
  readonly datastore = new Datastore(initialStatus("n1"));
  readonly invariants: Invariants;
  readonly trace: ((line: string) => void) | undefined;
  tick = 0;
  /** The probability that a request fails although it takes effect, at least in part. */
  timeoutRate = 0;
  hasLostCopy = false;
  /** Whether pods exit without a reason. That changes their node's report, so it ends with the faults. */
  hasPodChurn = true;
  #lastId = 0;

  constructor(seed: number, trace?: (line: string) => void) {
    this.random = new SeededRandom(seed);
    this.trace = trace && ((line) => trace(`${this.tick} ${line}`));
    this.hosts = Array.from({ length: 3 + this.random.integer(2) }, (_, index) => new Host(`n${index + 1}`));
    this.invariants = new Invariants(this.datastore, this.hosts);
    const { image, saved } = this.host("n1")!.createCopy();
    image.generations.current = this.nextId();
    image.isConsistent = true;
    saved.known = { epoch: 1, primary: "n1", current: ["n1"] };
  }

  /** Returns a new number for a block or a generation. */
  readonly nextId = (): number => ++this.#lastId;

  host(name: string | undefined): Host | undefined {
    return this.hosts.find((each) => each.name === name);
  }

  /** Each side notices a lost connection on its own, and then tries to reconnect. */
  runKernel(host: Host): void {
    const { device, name } = host;
    if (device === undefined) return;
    const remote = this.host(device.network?.peerName);
    const isReachable = Math.max(host.until.withoutPeers, remote?.until.withoutPeers ?? 0) <= this.tick;
    const peer = isReachable ? remote?.device : undefined;
    if (device.peer === undefined) {
      if (peer?.link === "Connecting" && peer.network?.peerName === name) {
        const outcome = handshake(device, peer, this.nextId());
        this.trace?.(`${name} handshake with ${remote?.name}: ${outcome}`);
      }
    } else if (peer?.peer === device) transmit(device, peer, this.random);
    else if (this.random.chance(0.2)) {
      device.loseConnection();
      this.trace?.(`${name} lost its connection${device.isFrozen ? " and froze" : ""}`);
    }
    for (const block of device.completeWrites()) {
      this.trace?.(`${name} acknowledged ${block}`);
      this.invariants.onAcknowledged(host, block);
    }
  }

  /** A pod starts wherever a device accepts I/O, whatever the datastore says, and is never fenced in time. */
  runPod(host: Host): void {
    const { device } = host;
    if (device?.role !== "Primary" || device.pending.size > 0) return;
    if (this.random.chance(0.1) && (this.hasPodChurn || device.hasFailed)) host.pod = undefined;
    else if (device.isFrozen) return;
    else if (host.pod === "running") device.submitWrite();
    else if (!device.hasFailed) host.pod ??= "running";
  }
}
