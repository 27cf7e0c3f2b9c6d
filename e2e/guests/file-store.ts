/** An application in the guests that appends each row to a file in every one of its volumes. It listens on a host port. */
import assert from "node:assert/strict";
import { postgresImage } from "../harness/postgres.ts";
import type { GuestCluster } from "./cluster.ts";
import type { LedgerStore } from "./ledger.ts";

const name = "file-store";
const port = 7000;
/** Each session has its own files, because appending is not atomic over NFS. Any error ends the session. */
const session = `while echo && read -r id; do
  for volume in /volumes/*; do echo "<$id>" >>$volume/rows-\${first:=$id}; done
  sync /volumes/*/rows-$first /volumes/*
done`;

export class FileStore implements LedgerStore {
  readonly protocol = "lines";
  readonly #cluster: GuestCluster;
  readonly #kind: string;
  readonly #claims: readonly string[];

  /** A StatefulSet has one pod. A DaemonSet needs shared volumes. */
  constructor(cluster: GuestCluster, kind: "StatefulSet" | "DaemonSet", claims: readonly string[]) {
    this.#cluster = cluster;
    this.#kind = kind;
    this.#claims = claims;
  }

  get volumeCount(): number {
    return this.#claims.length;
  }

  /** Creates the pods. */
  async prepareLedger(): Promise<void> {
    const labels = { app: name };
    const container = {
      name,
      image: postgresImage,
      command: ["nc", "-ll", "-p", String(port), "-e", "sh", "-ec", `exec 2>/proc/1/fd/2; ${session}`],
      ports: [{ containerPort: port, hostPort: port }],
      volumeMounts: this.#claims.map((claim) => ({ name: claim, mountPath: `/volumes/${claim}` })),
    };
    const spec = {
      terminationGracePeriodSeconds: 1,
      containers: [container],
      volumes: this.#claims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } })),
    };
    await this.#cluster.apply({
      apiVersion: "apps/v1",
      kind: this.#kind,
      metadata: { name, labels },
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
    });
  }

  async readLedger(): Promise<number[][]> {
    const script = "for volume in /volumes/*; do echo volume; cat $volume/rows-*; done";
    const output = await this.#cluster.kubectl(["exec", `${this.#kind}/${name}`, "--", "sh", "-ec", script]);
    const volumes = output.split("volume").slice(1);
    assert.equal(volumes.length, this.#claims.length);
    // A power cut can leave a part of an unacknowledged row.
    return volumes.map((rows) => [...rows.matchAll(/<(\d+)>/g)].map(([, id]) => Number(id)));
  }

  /** Deletes the pods, and keeps their volumes. */
  async stop(): Promise<void> {
    await this.#cluster.kubectl([
      "delete",
      "statefulsets,daemonsets",
      "--cascade=foreground",
      "-l",
      `app=${name}`,
    ]);
  }
}
