/**
 * Tests backups of a worker's volumes to a directory and to a real S3 server, and their restore, through the CLI. Each
 * test builds on the state of the previous one.
 */
import assert from "node:assert/strict";
import { globSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { persistentVolumes, pods } from "#kube/kinds/resources.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { objectStorage } from "../../scripts/test-programs/clients.ts";
import { launcher, must, skipUnlessRoot, skipUnlessSlow, waitFor } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";
import type { Minio } from "../ops/minio.ts";
import { secretKey, startMinio } from "../ops/minio.ts";

const skip =
  skipUnlessRoot ||
  (!findExecutable("restic") && needs.debianPackages) ||
  (!objectStorage.isInstalled && needs.condaForge);
const addressInLab = "10.66.0.1";
const passphrase = "correct horse battery";
process.env["no_proxy"] = "*";

const claimSpec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "16Mi" } } };
const container = { name: "main", image: demoImage, volumeMounts: [{ name: "data", mountPath: "/data" }] };
const database = {
  apiVersion: "apps/v1",
  kind: "StatefulSet",
  metadata: { name: "db" },
  spec: {
    selector: { matchLabels: { app: "db" } },
    template: {
      metadata: { labels: { app: "db" } },
      spec: {
        terminationGracePeriodSeconds: 1,
        containers: [{ ...container, volumeDevices: [{ name: "raw", devicePath: "/dev/raw-data" }] }],
        volumes: [{ name: "host", hostPath: { path: "/tmp" } }],
      },
    },
    volumeClaimTemplates: [
      { metadata: { name: "data" }, spec: claimSpec },
      { metadata: { name: "raw" }, spec: { ...claimSpec, volumeMode: "Block" } },
    ],
  },
};

describe("volume backups", { skip }, () => {
  let lab: TestLab;
  let minio: Minio;
  let files = "";
  const kubectl = (...args: string[]): Promise<string> => lab.kubectl.ok(args);
  const sh = (script: string): Promise<string> => kubectl("exec", "db-0", "--", "sh", "-ec", script);
  const write = (word: string) => sh(`echo ${word} > /data/file; echo ${word} > /dev/raw-data`);
  const read = async () => {
    await lab.api.waitForReadyPod("db-0");
    return waitFor("the pod's data", () => sh("cat /data/file; head -n1 /dev/raw-data"));
  };
  const handles = async () =>
    (await lab.api.list(persistentVolumes)).map(({ spec }) => spec.csi?.volumeHandle).join(" ");
  const storedIds = () => readdirSync(join(lab.node("n2").dataDir, "storage"));
  const repository = () => globSync(`${lab.node("n1").dataDir}/backups/volumes-*`)[0]!;
  const s3Flags = (): string[] => [
    `--s3-endpoint=https://${addressInLab}:${minio.port}`,
    `--s3-ca-file=${minio.settings.s3CaFile}`,
    `--s3-credentials-file=${minio.settings.s3CredentialsFile}`,
  ];

  async function trivet(expectedCode: number, ...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await lab.exec("n1", ...args);
    assert.equal(code, expectedCode, stderr);
    return stderr + stdout;
  }

  before(async () => {
    files = mkdtempSync(join(tmpdir(), "trivet-passphrases-"));
    writeFileSync(`${files}/right`, `${passphrase}\n`);
    writeFileSync(`${files}/wrong`, "another long passphrase\n");
    minio = await startMinio(addressInLab);
    lab = await TestLab.up(1, 1);
    await kubectl("cordon", "n1");
    await lab.api.apply(database);
    await lab.api.waitForReadyPod("db-0");
    await waitFor("the pod", () => write("one"));
  });

  after(async () => {
    rmSync(files, { recursive: true, force: true });
    await minio?.close();
    await TestLab.down();
  });

  test("a backup to a directory says what it lacks, and plain restic reads it", async () => {
    assert.match(await trivet(1, "backups", "now", "--volumes"), /need a passphrase/);
    await trivet(0, "backups", "schedule", "--volumes", `--passphrase-file=${files}/right`);
    await sh("head -c 4000000 /dev/urandom > /data/random");
    const output = await trivet(0, "backups", "now");
    assert.match(output, /volumes: 2,/);
    assert.deepEqual(output.match(/(?<=no point-in-time copy: )[^:]+/g), ["default/raw-db-0"]);
    assert.match(output, /not included: hostPath \/tmp in namespace default/);
    assert.equal(storedIds().length, 2);
    const [, snapshot] = /^default\/data-db-0 +n2 .* yes +(\w+)$/m.exec(
      await trivet(0, "backups", "volumes", "latest"),
    )!;
    const dump = `restic --no-cache -r ${repository()} -p ${files}/right dump ${snapshot} /default_data-db-0.tar`;
    assert.equal(await must("sh", ["-c", `${dump} | tar -xO ./file`]), "one\n");
  });

  test("a PVC is restored under another name, but never over a volume in use", async () => {
    await write("two");
    const restore = ["backups", "restore-volumes", "latest", "--pvc=default/data-db-0"];
    assert.match(await trivet(1, ...restore, "--replace"), /pod default\/db-0 uses the PVC/);
    assert.match(await trivet(1, ...restore, "--as=default/copy-", "--dry-run"), /"copy-" is invalid/);
    assert.match(await trivet(0, ...restore, "--as=audit/copy", "--node=n1", "--dry-run"), /would restore/);
    await trivet(0, ...restore, "--as=audit/copy", "--node=n1");
    const volumes = [{ name: "data", persistentVolumeClaim: { claimName: "copy" } }];
    const spec = { nodeName: "n1", terminationGracePeriodSeconds: 1, containers: [container], volumes };
    await waitFor("the namespace", () =>
      lab.api.apply({
        apiVersion: "v1",
        kind: "Pod",
        metadata: { namespace: "audit", name: "reader" },
        spec,
      }),
    );
    await lab.api.waitForReadyPod("audit/reader");
    assert.equal(
      await waitFor("the copy", () => kubectl("exec", "-n", "audit", "reader", "--", "cat", "/data/file")),
      "one\n",
    );
    await kubectl("annotate", "-n", "audit", "pvc", "copy", "trivet.dev/backup=false");
  });

  test("a wrong passphrase or a corrupt repository changes no volume", async (t) => {
    await kubectl("scale", "statefulset/db", "--replicas=0");
    await lab.api.waitForDeletion(pods, {});
    const [oldHandles, oldIds] = [await handles(), storedIds()];
    const restore = ["backups", "restore-volumes", "latest", "--pvc=default/data-db-0", "--replace"];
    assert.match(await trivet(1, ...restore, `--passphrase-file=${files}/wrong`), /the passphrase is wrong/);
    const pack = globSync(`${repository()}/data/*/*`).sort((a, b) => statSync(b).size - statSync(a).size)[0]!;
    const intact = readFileSync(pack);
    t.after(() => writeFileSync(pack, intact));
    writeFileSync(pack, Buffer.from(intact).fill(0, 1_000_000, 1_000_100));
    assert.match(await trivet(1, ...restore), /default\/data-db-0: the restic repository .* is corrupt/);
    assert.match(
      await trivet(1, "backups", "verify", "latest", `--passphrase-file=${files}/right`),
      /is corrupt/,
    );
    await waitFor("the partial volume to be removed", () => storedIds().length === oldIds.length);
    assert.deepEqual([await handles(), storedIds()], [oldHandles, oldIds]);
  });

  test("a namespace's volumes are replaced, and their previous data is kept", async () => {
    await trivet(0, "backups", "restore-volumes", "latest", "--namespace=default", "--replace");
    await kubectl("scale", "statefulset/db", "--replicas=1");
    assert.equal(await read(), "one\none\n");
    assert.equal((await trivet(0, "volumes")).match(/orphaned/g)?.length, 2);
  });

  test("a PVC keeps its volume if admission rejects the restored one", async (t) => {
    const [apiVersion, kind] = ["admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy"];
    const metadata = { name: "no-volumes" };
    const rule = {
      apiGroups: [""],
      apiVersions: ["v1"],
      operations: ["CREATE"],
      resources: ["persistentvolumes"],
    };
    const policy = { matchConstraints: { resourceRules: [rule] }, validations: [{ expression: "false" }] };
    const binding = { policyName: metadata.name, validationActions: ["Deny"] };
    await lab.api.apply({ apiVersion, kind, metadata, spec: policy });
    await lab.api.apply({ apiVersion, kind: `${kind}Binding`, metadata, spec: binding });
    t.after(() => kubectl("delete", `${kind},${kind}Binding`, metadata.name));
    await kubectl("delete", "-n", "audit", "pod", "reader");
    const oldHandles = await handles();
    const flags = ["--pvc=default/data-db-0", "--as=audit/copy", "--replace"];
    assert.match(await trivet(1, "backups", "restore-volumes", "latest", ...flags), /no-volumes.* denied/);
    assert.equal(await handles(), oldHandles);
  });

  test("a schedule backs up to S3, and retention keeps the last copy while the node is down", async () => {
    await write("three");
    await trivet(0, "backups", "schedule", "@yearly", "--to=s3://backups/shop", ...s3Flags());
    await waitFor("the backup", async () =>
      (await lab.status("n1")).backups?.last?.name.startsWith("scheduled"),
    );
    await lab.exec("n2", "stop");
    await lab.exec("n1", "backups", "schedule", "--keep=1");
    await waitFor("the warning", async () =>
      /lacks volume default\/data-db-0 and 1 more: .*"n2"/.test(
        String((await lab.status("n1")).backups?.problems),
      ),
    );
    assert.equal((await trivet(0, "backups", "list")).match(/^scheduled-/gm)?.length, 2);
    assert.match(
      await trivet(1, "backups", "verify", "latest", `--passphrase-file=${files}/right`),
      /the backup lacks volume default\/data-db-0 and 1 more/,
    );
    const logs = globSync("/var/lib/trivet-lab/logs/*")
      .map((file) => readFileSync(file, "utf8"))
      .join("");
    assert.ok(logs.includes("backup completed") && !logs.includes(passphrase) && !logs.includes(secretKey));
  });

  test("everything is restored from S3 onto an empty machine with another name", async () => {
    const [name] = /^scheduled-\S+/m.exec(await trivet(0, "backups", "list"))!;
    await trivet(0, "reset", "--yes", "--discard-last-copy");
    const identity = ["--name=fresh", `--address=${lab.node("n1").address}`];
    const source = ["--from=s3://backups/shop", `--passphrase-file=${files}/right`, ...s3Flags()];
    assert.match(await trivet(0, "backups", "restore", name, ...identity, ...source), /restore-volumes/);
    assert.match(await trivet(1, "backups", "restore-volumes", name, "--all"), /trivet remove-node n2/);
    await trivet(0, "remove-node", "n2", "--force", "--discard-last-copy");
    await trivet(0, "backups", "restore-volumes", name, "--all");
    assert.equal(await read(), "three\nthree\n");
    assert.match(await trivet(0, "backups", "restore-volumes", name, "--all"), /volumes restored: 0/);
  });
});

test(
  "control-plane nodes each keep a copy, or share one, and lost data is restored in place",
  { skip: skip || skipUnlessSlow },
  async (t) => {
    const shared = mkdtempSync(join(tmpdir(), "trivet-shared-"));
    t.after(() => TestLab.down().finally(() => rmSync(shared, { recursive: true })));
    const lab = await TestLab.up(2);
    const trivet = (node: string, ...args: string[]) =>
      must(launcher, ["lab", "exec", node, "--", launcher, ...args]);
    const sh = (script: string) =>
      waitFor("the pod", () => lab.kubectl.ok(["exec", "db-0", "--", "sh", "-ec", script]));
    const countSnapshots = (directory: string) => globSync(`${directory}/volumes-*/snapshots/*`).length;
    const storage = join(lab.node("n2").dataDir, "storage");
    await lab.kubectl.ok(["cordon", "n1"]);
    await lab.api.apply(database);
    await sh("echo one > /data/file");
    writeFileSync(`${shared}/passphrase`, passphrase, { mode: 0o600 });
    writeFileSync(
      `${shared}/config.yaml`,
      `backup-volumes: true\nbackup-passphrase-file: ${shared}/passphrase\n`,
    );
    await trivet("n1", "up", `--config=${shared}/config.yaml`);

    const name = (await trivet("n1", "backups", "now")).trim();
    assert.deepEqual(
      lab.nodes.map(({ dataDir }) => countSnapshots(`${dataDir}/backups`)),
      [2, 2],
    );
    await trivet("n1", "backups", "delete", name);
    assert.deepEqual(readdirSync(`${lab.node("n1").dataDir}/backups`), []);

    await trivet("n1", "backups", "schedule", "@yearly", `--to=${shared}/backups`);
    await waitFor("both nodes to finish", async () => {
      const { last } = (await lab.status("n1")).backups ?? {};
      return last?.name.startsWith("scheduled") && last.nodes?.length === 2;
    });
    assert.equal(countSnapshots(`${shared}/backups`), 2);

    await lab.kubectl.ok(["scale", "statefulset/db", "--replicas=0"]);
    await waitFor("the volumes to close", () => globSync(`${storage}/*/mount`).length === 0);
    for (const id of readdirSync(storage)) rmSync(join(storage, id), { recursive: true });
    await lab.kubectl.ok(["scale", "statefulset/db", "--replicas=1"]);
    await trivet("n1", "backups", "restore-volumes", "latest", "--all");
    assert.equal(await sh("cat /data/file"), "one\n");
  },
);
