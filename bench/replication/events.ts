/** The events that interrupt the writes to a replicated volume. A guest that is left off returns once writes have resumed. */
import type { GuestCluster } from "../../e2e/guests/cluster.ts";
import { databaseName, mountPointOnNode } from "../../e2e/guests/database.ts";
import type { Guest } from "../../e2e/guests/guest.ts";
import { Scenario } from "../../e2e/storage/replicated/scenario.ts";
import type { Pair } from "../../e2e/storage/replicated/volume.ts";

export interface VolumeSetup {
  /** Without parameters, the volume has the add-on's own StorageClass. */
  parameters?: Record<string, string>;
}

export interface OutageEvent {
  /** The value for `--parts`. */
  name: string;
  title: string;
  target?: string;
  /** Events with the same object share one database. */
  setup: VolumeSetup;
  run(pair: Pair, cluster: GuestCluster): Promise<unknown>;
}

const standard: VolumeSetup = {};
/** The worst case for a stall: a checkpoint fills DRBD's socket just before DRBD notices that its peer is gone. */
const fillSendBuffer = `sleep 1.5; dd if=/dev/zero of=${mountPointOnNode}/burst bs=8M count=1 oflag=direct`;

export const outageEvents: readonly OutageEvent[] = [
  {
    name: "failover",
    title: "power cut of the primary",
    target: "45 s",
    setup: standard,
    run: ({ primary }) => primary.cutPower(),
  },
  {
    name: "stall",
    title: "power cut of the secondary",
    target: "8 s",
    setup: standard,
    run: ({ primary, secondary }) => secondary.cutPower().then(() => primary.must(fillSendBuffer)),
  },
  {
    name: "pod",
    title: "deletion of the pod, for comparison",
    setup: standard,
    run: (_, cluster) => cluster.kubectl(["delete", "pod", `${databaseName}-0`]),
  },
  {
    name: "poweroff",
    title: "poweroff of the primary",
    target: "10 s",
    setup: standard,
    run: ({ primary }) => primary.shutDown("poweroff"),
  },
  {
    name: "reboot",
    title: "reboot of the primary",
    target: "10 s",
    setup: standard,
    run: ({ primary }) => primary.shutDown("reboot"),
  },
  {
    name: "reboot-secondary",
    title: "reboot of the secondary",
    target: "1 s",
    setup: standard,
    run: ({ secondary }) => secondary.shutDown("reboot"),
  },
  {
    name: "site",
    title: "site outage, including the boot",
    setup: standard,
    run: (_, cluster) => cyclePower(cluster),
  },
  {
    name: "site-without-primary",
    title: "site outage after which the primary stays off, with writeThrough",
    setup: { parameters: { writeThrough: "true" } },
    run: ({ primary }, cluster) => cyclePower(cluster, primary),
  },
  {
    name: "fast-failover",
    title: "power cut of the primary, with fast failover",
    target: "20 s",
    setup: { parameters: { failover: "fast" } },
    run: ({ primary }) => primary.cutPower(),
  },
  {
    name: "backup",
    title: "backup of the volume",
    target: "2 s",
    setup: standard,
    run: (_, cluster) => new Scenario(cluster).backUp(),
  },
];

async function cyclePower({ guests }: GuestCluster, lost?: Guest): Promise<void> {
  await Promise.all(guests.map((guest) => guest.cutPower()));
  await Promise.all(guests.filter(({ name }) => name !== lost?.name).map((guest) => guest.powerOn()));
}
