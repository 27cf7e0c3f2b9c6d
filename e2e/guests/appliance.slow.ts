/** Boots three guests from one read-only disk image, prepared as docs/install/appliances.md describes. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { isReady } from "#kube/kinds/readiness.ts";
import type { Node, Pod } from "#kube/kinds/resources.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { installPackages } from "#ops/service/preflight.ts";
import { imageWith } from "../harness/custom-image.ts";
import { must, root, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { fetchCredentials, readPath } from "./api.ts";
import { GuestCluster } from "./cluster.ts";
import { stateDir } from "./files.ts";
import { Guest } from "./guest.ts";

const diskImage = join(stateDir, "appliance");
const image = "example.com/app:1";
const guests = [new Guest(1), new Guest(2), new Guest(3)] as const;
const [first, second, third] = guests;

const application = `apiVersion: apps/v1
kind: DaemonSet
metadata: {name: app}
spec:
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      containers: [{name: app, image: "${image}", command: [sleep, "86400"]}]
`;

/**
 * Stands in for DHCP reservations and for /etc/fstab, which would need udev. All machines get one host name, and keep
 * the machine ID of the guest that built the image.
 */
const platformUnit = `[Unit]
Before=network.target network-online.target trivet-up.service
RequiresMountsFor=/opt/trivet

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'ip -batch /etc/network/n$$(cut -c17 /sys/class/net/vec0/address)'
ExecStart=hostname appliance
ExecStart=mount -o remount,bind,ro /opt/trivet
ExecStart=mount -t tmpfs tmpfs /tmp
ExecStart=mount /dev/ubdb /var/lib/trivet

[Install]
WantedBy=multi-user.target
`;

describe("three machines from one image", { skip: skipUnlessRoot }, () => {
  const cluster = new GuestCluster();
  let authority = "";

  /** Every node serves the same cluster, and runs the image's pod. */
  async function waitForOneCluster(): Promise<void> {
    for (const guest of guests) {
      await waitFor(`the node of ${guest.name}`, () =>
        guest.must("test -e /var/lib/trivet/kubeconfig").then(() => true),
      );
      assert.equal(await authorityOf(guest), (authority ||= await authorityOf(guest)));
    }
    await fetchCredentials(second);
    for (const guest of guests)
      await waitFor(`three Ready nodes and pods at ${guest.name}`, async () => {
        const list = async <T>(path: string) =>
          (JSON.parse(await readPath(guest, path)) as { items: T[] }).items;
        const nodes = (await list<Node>("/api/v1/nodes"))
          .filter(isReady)
          .map(({ metadata }) => metadata.name);
        const pods = (await list<Pod>("/api/v1/namespaces/default/pods")).filter(
          ({ status }) => status?.phase === "Running",
        );
        assert.deepEqual(nodes, ["appliance-000001", "appliance-000002", "appliance-000003"]);
        assert.deepEqual(new Set(pods.map(({ spec }) => spec?.nodeName)), new Set(nodes));
        return true;
      });
    await waitFor("three voters", async () =>
      (await second.run("trivet status")).stdout.includes("high availability: enabled"),
    );
  }

  before(async () => {
    await cluster.create(3);
    await buildImage(first);
    await Promise.all(guests.map((guest) => guest.cutPower()));
    await must("cp", [first.disk, diskImage]);
    for (const guest of guests) await flash(guest);
  });

  after(async () => {
    await cluster.stop();
    rmSync(diskImage, { force: true });
  });

  test("they wait for a slow first machine, and then form one cluster", async () => {
    for (const guest of [third, second]) await guest.powerOn();
    for (const guest of [third, second]) await assertWaitsFor(guest, first);
    await first.powerOn();
    for (const path of ["/etc", "/var/lib", "/var/log", "/root", "/opt/trivet"])
      await first.must(`test ! -w ${path}`);
    await waitForOneCluster();
  });

  test("the cluster returns after a power cut", async () => {
    await cluster.sync();
    await Promise.all(guests.map((guest) => guest.cutPower()));
    await Promise.all(guests.map((guest) => guest.powerOn()));
    await waitForOneCluster();
  });

  test("a rolling reboot accepts the nodes", async () => {
    await waitFor("a healthy cluster", () =>
      second.must("trivet reboot --cluster --dry-run").then(() => true),
    );
  });

  test("the first machine's replacement creates no cluster while the others are off, and then joins theirs", async () => {
    await first.cutPower();
    await waitFor("the removal of the first node", () =>
      second.must("trivet remove-node appliance-000001").then(() => true),
    );
    await cluster.sync();
    await Promise.all([second.cutPower(), third.cutPower()]);
    await flash(first);
    await first.powerOn();
    await assertWaitsFor(first, second);
    await Promise.all([second.powerOn(), third.powerOn()]);
    await waitForOneCluster();
  });
});

/** Powers the guest off afterwards. The boot unit is the one in the manual. */
async function buildImage(guest: Guest): Promise<void> {
  if (!findExecutable("busybox")) await installPackages(["busybox-static"]);
  const manual = readFileSync(join(root, "docs/install/appliances.md"), "utf8");
  const config = {
    founders: guests.map(({ address }) => address),
    "token-file": "token",
    "host-layout": "private",
    "image-dir": "images",
    "manifest-dir": "manifests",
  };
  const files = {
    "trivet/config.yaml": JSON.stringify(config),
    "trivet/token": randomUUID(),
    "trivet/images/app.tar": await imageWith(image, {}, "root:x:0:0::/:/bin/sh\n"),
    "trivet/manifests/app.yaml": application,
    "systemd/system/guest-network.service": platformUnit,
    "systemd/system/trivet-up.service": /```ini\n(.*?)```/s.exec(manual)![1]!,
  };
  for (const [path, input] of Object.entries(files))
    await guest.must(`install -D -m 644 /dev/stdin /etc/${path}`, { input });
  await guest.must(`chmod 600 /etc/trivet/token
    mkdir -p /var/lib/trivet /var/lib/kubelet /var/lib/cni /var/log/pods /var/log/containers
    systemctl enable trivet-up`);
  await guest.shutDown("poweroff");
}

/** Gives a guest that is off a copy of the image, and an empty data disk. */
async function flash({ disk, dataDisk }: Guest): Promise<void> {
  await must("cp", [diskImage, disk]);
  rmSync(dataDisk, { force: true });
  await must("mkfs.ext4", ["-q", dataDisk, "8G"]);
}

async function assertWaitsFor(guest: Guest, absent: Guest): Promise<void> {
  await waitFor(`${guest.name} to wait for ${absent.name}`, async () =>
    new RegExp(`no answer from [^;]*${RegExp.escape(absent.address)}`).test(
      await guest.must("journalctl -b -u trivet-up"),
    ),
  );
  await guest.must("test ! -e /var/lib/trivet/node.json");
}

function authorityOf(guest: Guest): Promise<string> {
  return guest.must("grep -m1 -o 'certificate-authority-data: .*' /var/lib/trivet/kubeconfig");
}
