/** For every command that has `--dry-run`, the preview refuses what the real run refuses, and changes nothing. */
import assert from "node:assert/strict";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { after, before, describe, test } from "node:test";
import type { Command } from "commander";
import { createProgram } from "#cli/program.ts";
import type { CommandContext } from "#cli/shared/context.ts";
import { leases } from "#kube/kinds/resources.ts";
import { openLab } from "#lab/lab.ts";
import { version } from "#lib/base/version.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { hasKubectl, launcher, root, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";

interface Case {
  /** Runs on n2. The only voter is n1. */
  line: string;
  /** Absent if the command must succeed. */
  refusal?: RegExp;
  /** May return a function that undoes it. */
  prepare?: () => Promise<(() => unknown) | void>;
}

const inputs = "/var/lib/trivet/inputs";
const backup = `${inputs}/cluster.backup`;
const otherNode = "--data-dir /var/lib/other --api-port 26443 --peer-port 29001 --agent-port 20250";
const secondNode = /already has a node in \/var\/lib\/trivet,/;
let lab: TestLab;

/** Each case starts from the state that the previous one has left. */
const cases: Case[] = [
  { line: `up ${otherNode}`, refusal: secondNode },
  { line: "up --data-dir /var/lib/other --no-start", refusal: /port 16443 \(api\) is in use/ },
  { line: `up ${otherNode} --no-start --api-address 198.51.100.1`, refusal: /not a host address in any/ },
  { line: "up --load-balancer-pool 10.43.0.1-10.43.0.9", refusal: /10\.43\.0\./ },
  { line: "up --pod-failover 45s", refusal: /another "trivet up"/, prepare: () => holdLock("setup") },
  { line: "up --pod-failover 45s" },
  { line: "settings set daily-backups=off api-address=198.51.100.1", refusal: /not a host address in any/ },
  { line: "settings set undo-history=30d daily-backups=off voters=5" },
  { line: "settings unset daily-backups mtu", refusal: /with --mtu/ },
  { line: "settings unset undo-history voters --yes" },
  { line: `enable ${inputs}/addon --name dns.example`, refusal: /not a valid name/ },
  { line: `enable ${inputs}/addon` },
  { line: "rollback configmap settings --to never", refusal: /never/ },
  {
    line: "rollback configmap settings --yes",
    prepare: () => kubectl("label configmap settings changed=yes"),
  },
  { line: "undelete no-such-kind settings --yes", refusal: /no-such-kind/ },
  { line: "undelete configmap settings --yes", prepare: () => kubectl("delete configmap settings") },
  { line: "registry gc", refusal: /registry/ },
  { line: "enable metrics" },
  { line: "upgrade --cluster", refusal: /another upgrade is running/, prepare: holdUpgradeLease },
  { line: "upgrade --cluster" },
  { line: "reboot --cluster", refusal: /might not return from a reboot/ },
  { line: "reboot --cluster --required" },
  {
    line: "migrate --from microk8s --yes",
    refusal: /another "trivet migrate"/,
    prepare: () => holdLock("migrate"),
  },
  { line: "backups restore-volumes no-such-backup --all", refusal: /no-such-backup/ },
  { line: "recover --yes", refusal: /nothing to recover/ },
  { line: "remove-node n1", refusal: /is online/ },
  { line: "remove-node n11 --lock-out --yes", refusal: /there is no node "n11"/ },
  { line: "rotate-keys --yes --data-dir /var/lib/other", refusal: /\/var\/lib\/other/ },
  { line: "recover --yes", prepare: loseTheVoter },
  { line: "remove-node n1 --lock-out --yes" },
  { line: "remove-node n1", refusal: /already been removed/ },
  { line: "rotate-keys --immediate --yes" },
  {
    line: `restore ${backup} --yes --data-dir /var/lib/other`,
    refusal: secondNode,
    prepare: async () => {
      await succeed(`backup ${backup}`);
      await succeed("backups now");
    },
  },
  { line: `restore ${backup} --yes --address 2001:db8::1`, refusal: /2001:db8::1/ },
  { line: "backups restore latest --yes --encryption-key-file /missing", refusal: /\/missing/ },
  { line: "backups restore latest --yes --no-start" },
  { line: "up", refusal: /keys\.json/, prepare: corruptKeys },
  { line: `restore ${backup} --keys-only --yes --no-start` },
];

/** These commands need a source cluster, restic or a registry to succeed. The tests that have them run the preview first. */
const acceptedElsewhere: Record<string, string> = {
  migrate: "e2e/migration/same-machine.test.ts",
  "registry gc": "e2e/addons/registry/servers.test.ts",
  "backups restore-volumes": "e2e/storage/volume-backups.test.ts",
};

test("every command with --dry-run has a case that it refuses, and one that it accepts", () => {
  const paths = [...commandsWithDryRun(createProgram({} as CommandContext))];
  assert.ok(paths.includes("up"));
  for (const path of paths) {
    const own = cases.filter(({ line }) => `${line} `.startsWith(`${path} `));
    assert.ok(
      own.some(({ refusal }) => refusal !== undefined),
      `"${path}" needs a case that it refuses`,
    );
    const file = acceptedElsewhere[path];
    if (file !== undefined) assert.match(readFileSync(join(root, file), "utf8"), /"(--dry-run|dryRun)"/);
    else
      assert.ok(
        own.some(({ refusal }) => refusal === undefined),
        `"${path}" needs a case that it accepts`,
      );
  }
});

describe("a dry run", { skip: skipUnlessRoot || (hasKubectl ? false : needs.debianPackages) }, () => {
  before(async () => {
    lab = await TestLab.up(2);
    mkdirSync(onHost("inputs/addon"), { recursive: true });
    writeFileSync(
      onHost("inputs/addon/settings.yaml"),
      "{apiVersion: v1, kind: ConfigMap, metadata: {name: from-addon}}",
    );
    await kubectl("create configmap settings");
    await waitFor("the ConfigMap on n2", async () => (await readState()).rows.includes("default/settings"));
  });
  after(() => TestLab.down());

  for (const { line, refusal, prepare } of cases)
    test(`${refusal ? "refuses" : "accepts"} ${line}`, async (t) => {
      const undo = await prepare?.();
      if (undo) t.after(undo);
      const state = await readState();
      const preview = await trivet(`${line} --dry-run`);
      assert.deepEqual(await readState(), state);
      const real = await trivet(line);
      assert.equal(preview.code, real.code, `preview: ${preview.stderr}\nreal run: ${real.stderr}`);
      if (refusal === undefined) return assert.equal(real.code, 0, real.stderr);
      assert.notEqual(real.code, 0);
      for (const { stderr } of [preview, real])
        assert.match(stderr.slice(stderr.lastIndexOf("trivet: ")), refusal);
    });
});

function* commandsWithDryRun(parent: Command, prefix = ""): Generator<string> {
  for (const command of parent.commands) {
    if (command.options.some(({ long }) => long === "--dry-run")) yield prefix + command.name();
    yield* commandsWithDryRun(command, `${prefix}${command.name()} `);
  }
}

/** Returns what the commands change, and what a running node leaves alone. */
async function readState(): Promise<{ rows: string; [part: string]: unknown }> {
  const records = ["machines/*", "node-credentials/*", "keys/rotation", "pending-removals/*"].map(
    (each) => `/trivet/${each}`,
  );
  const objects = [
    "configmaps/default/[sf]*",
    "configmaps/kube-system/trivet-settings",
    "configmaps/kube-system/trivet-addons",
    "secrets/kube-system/trivet-addon.*",
  ];
  const condition = [...records, ...objects.map((each) => `/registry/${each}`)].map(
    (each) => `key GLOB '${each}'`,
  );
  const query = `SELECT key, max(id) FROM history WHERE ${condition.join(" OR ")} GROUP BY key`;
  const { stdout: rows } = await (await openLab()).run("n2", [launcher, "sql", query]);
  const files = [
    "node.json",
    "node-settings.json",
    "applied-config.json",
    "pki/ca.key",
    "pki/rotation-goal.json",
  ];
  return {
    rows,
    files: files.map((name) => statSync(onHost(name), { throwIfNoEntry: false })?.mtimeMs),
    entries: readdirSync(onHost("")).filter((name) => /^(before-|restor|migration)/.test(name)),
    process: existsSync(onHost("trivet.pid")) && readFileSync(onHost("trivet.pid"), "utf8"),
  };
}

async function trivet(line: string): Promise<{ code: number; stderr: string }> {
  return (await openLab()).run("n2", [launcher, ...line.split(" ")], { timeoutMs: 180_000 });
}

async function succeed(line: string): Promise<void> {
  const { code, stderr } = await trivet(line);
  assert.equal(code, 0, stderr);
}

async function kubectl(line: string): Promise<void> {
  await lab.kubectl.ok(line.split(" "));
}

function onHost(path: string): string {
  return join(lab.node("n2").dataDir, path);
}

/** The node's own process stands in for another command. */
async function holdLock(name: string): Promise<() => void> {
  copyFileSync(onHost("trivet.pid"), onHost(`${name}-1.pid`));
  return () => rmSync(onHost(`${name}-1.pid`));
}

/** Renews the Lease as a running upgrade does. */
async function holdUpgradeLease(): Promise<() => Promise<void>> {
  const annotations = { "upgrade.trivet.dev/version": version };
  const metadata = { namespace: "kube-system", name: "trivet-upgrade", annotations };
  await lab.api.apply({
    apiVersion: "coordination.k8s.io/v1",
    kind: "Lease",
    metadata,
    spec: { holderIdentity: "n1" },
  });
  const key = `${metadata.namespace}/${metadata.name}`;
  const release = new AbortController();
  const renewing = (async () => {
    for (; !release.signal.aborted; await delay(500))
      await lab.api.patch(leases, key, { metadata: { annotations: { renewed: String(Date.now()) } } });
  })();
  return async () => {
    release.abort();
    await renewing;
    await lab.api.delete(leases, key);
  };
}

async function loseTheVoter(): Promise<void> {
  await lab.do("kill", "n1");
  await waitFor(
    "the loss of the quorum",
    async () => (await lab.status("n2")).highAvailability.failuresToQuorumLoss < 0,
  );
}

async function corruptKeys(): Promise<void> {
  writeFileSync(onHost("pki/keys.json"), "corrupt");
}
