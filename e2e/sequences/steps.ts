/** Carries out each kind of step with the commands that the manual gives for it. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { copyFileSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { flushPathSync } from "#lib/host/flush.ts";
import { backupFileName, dailyLabel, nameBackup, parseFileName } from "#ops/backup/names.ts";
import { waitFor } from "../harness/harness.ts";
import {
  administer,
  adviceIn,
  advisesRecovery,
  noteResets,
  waitForStatus,
  followReport,
  followReset,
  joinCluster,
  newPassphrase,
  operatorFor,
  recover,
  timeout,
} from "./administrator.ts";
import { nextRelease } from "./next-release.ts";
import { backupsOf, hasQuorum, readNames } from "./observe.ts";
import { machineOf, membersOf, serversOf } from "./model.ts";
import type { Machine, Model, Step } from "./model.ts";
import type { World } from "./world.ts";

const dayMs = 86_400_000;

/** `world.model` is already the state after the step. */
export async function takeStep(world: World, before: Model, step: Step): Promise<void> {
  const { site, model } = world;
  const { kind, machine: host, options } = step;
  const [was, machine] = [machineOf(before, host), machineOf(model, host)];
  for (const each of before.machines)
    if (each.isOn && each !== was && !machineOf(model, each.host).isOn) await site.cutPower(each.host);
  const needsQuorum = !["up", "power-loss", "return", "address", "recover", "restore"].includes(kind);
  if (needsQuorum) {
    await regainQuorum(world, before);
    // The command may change the voters, but must keep the quorum.
    delete world.status;
  }

  switch (kind) {
    case "up":
      return createCluster(world, host, options[0] === "schedule");
    case "join":
      await site.powerOn(host);
      return joinCluster(world, machine);
    case "leave":
      if (was.role !== "control-plane") return leaveWithHelp(world, was);
      await administer(world, host, "leave", "--keep-volumes");
      return;
    case "remove":
      await administer(world, operatorFor(world, host), "remove-node", was.name);
      return was.isOn ? resetRemoved(world, host) : undefined;
    case "lock-out":
      return lockOut(world, was);
    case "power-loss":
      return site.cutPower(host);
    case "return":
    case "address":
      await site.powerOn(host);
      if (kind === "address") await site.changeAddress(host);
      // This stands for the boot. A node without a quorum never becomes Ready, so do not wait for that.
      if (!was.isOn) await site.trivet(host, "start", "--timeout", "1s");
      return was.isBehind ? regainQuorum(world, model) : undefined;
    case "recover":
      if (!hasQuorum(world, model)) return regainQuorum(world, model);
      return assert.match((await site.trivet(host, "recover", "--yes")).text, /nothing to recover/);
    case "backup":
      return takeBackup(world, host);
    case "restore":
      return restore(world, was, options[0]!);
    case "rotate":
      await rotate(world, host, "rotate-keys", ...(options[0] === "immediate" ? ["--immediate"] : []));
      return;
    case "upgrade": {
      const force = model.machines.some(({ standing, isOn }) => !isOn && /member|stranded/.test(standing));
      const flags = ["--cluster", ...(force ? ["--force"] : []), ...timeout];
      await administer(world, host, "upgrade", (await nextRelease()).file, ...flags);
      return;
    }
  }
}

/** If too many voters are off, the status must say so, and its advice must work. */
async function regainQuorum(world: World, model: Model): Promise<void> {
  if (hasQuorum(world, model)) return;
  const { host } = serversOf(model).find(
    (each) => !world.notes.has(each.host) && world.served.has(each.host),
  )!;
  await waitForStatus(world, host, "advise a recovery", ({ text }) => advisesRecovery(text));
  await recover(world, host, model);
}

async function createCluster(world: World, host: string, hasSchedule: boolean): Promise<void> {
  await administer(world, host, "up", ...timeout);
  if (hasSchedule) {
    const flags = ["--to", join(world.site.shared, "backups"), "--passphrase-file", newPassphrase(world)];
    await administer(world, host, "backups", "schedule", "@yearly", ...flags);
  }
  await takeBackup(world, host);
  if (hasSchedule) return;
  // A node that has run for three days has as many daily backups as it keeps.
  const { file } = world.backup!;
  const { cluster } = parseFileName(file.slice(file.lastIndexOf("/") + 1))!;
  const directory = join(world.site.dataDirOf(host), "backups");
  for (const days of [0, 1, 2]) {
    const name = backupFileName(nameBackup(dailyLabel, Date.now() - 60_000 - days * dayMs, cluster));
    writeFileSync(join(directory, name), readFileSync(file), { mode: 0o600, flush: true });
  }
  flushPathSync(directory);
}

async function takeBackup(world: World, host: string): Promise<void> {
  const label = `manual-${randomUUID().slice(0, 8)}`;
  await administer(world, host, "backups", "now", label);
  const stored = backupsOf(world, host).find((path) => path.includes(label));
  assert.ok(stored !== undefined, `${host} has no backup with the label ${label}`);
  const file = join(world.site.shared, stored.slice(stored.lastIndexOf("/")));
  copyFileSync(stored, file);
  const members = membersOf(world.model).map((each) => each.host);
  world.backup = { file, members, writes: [...world.writes], passphraseFile: world.passphraseFile };
}

/** A worker or witness cannot remove itself, and says what to run instead. */
async function leaveWithHelp(world: World, { host }: Machine): Promise<void> {
  const { text } = await world.site.trivet(host, "leave", "--keep-volumes");
  const [removal = ""] = adviceIn(text);
  await administer(world, operatorFor(world, host), ...removal.split(" "));
  assert.ok(await followReset(world, host, text), text);
}

async function resetRemoved(world: World, host: string): Promise<void> {
  const text = await waitForStatus(world, host, "advise a reset", (status) =>
    status.text.includes("trivet reset"),
  );
  await followReset(world, host, text);
}

async function lockOut(world: World, { host, name, role, standing }: Machine): Promise<void> {
  const held = role === "control-plane" && {
    credentials: world.site.credentialsOf(host),
    passphraseFile: world.passphraseFile,
  };
  world.thefts.push({ host, timeMs: Date.now(), laterWrites: [], ...held });
  // Without this flag, the lock-out of a worker or witness waits a minute for pods.
  const flags = role === "control-plane" ? [] : ["--immediate"];
  if (standing !== "member" && membersOf(world.model).some((each) => each.name === name))
    flags.push("--machine", "former");
  const report = await rotate(world, operatorFor(world, host), "remove-node", name, "--lock-out", ...flags);
  if (held)
    assert.doesNotMatch(report, /\((worker|witness)\)/, "the lock-out understates what the machine has held");
}

async function rotate(world: World, host: string, ...args: string[]): Promise<string> {
  const startMs = Date.now();
  const report = await administer(world, host, ...args, "--yes", ...timeout);
  for (const server of serversOf(world.model))
    await waitFor(`a backup with the new keys on ${server.host}`, () =>
      backupsOf(world, server.host).some((path) => statSync(path).mtimeMs > startMs),
    );
  await followReport(world, host, report);
  return report;
}

async function restore(world: World, was: Machine, mode: string): Promise<void> {
  const { site, model } = world;
  const { host, name } = machineOf(model, was.host);
  const { file, writes, passphraseFile } = world.backup!;
  await site.powerOn(host);
  const flags = [
    ...(mode === "plain" ? [] : [`--${mode}`]),
    ...(was.standing === "blank" ? ["--name", name] : []),
    ...(passphraseFile === undefined ? [] : ["--passphrase-file", passphraseFile]),
  ];
  const report = await administer(world, host, "restore", file, ...flags, "--yes", ...timeout);
  world.discarded = [...world.discarded, ...world.writes].filter((each) => !writes.includes(each));
  world.writes = [...writes];
  world.served = new Map([[host, writes]]);
  if (passphraseFile !== undefined) world.passphraseFile = passphraseFile;
  delete world.status;
  const paused = /backups to (\S+) are paused/.exec(report)?.[1];
  if (paused !== undefined) {
    const passphrase = report.includes("are on hold") ? ["--passphrase-file", newPassphrase(world)] : [];
    await administer(world, host, "backups", "schedule", "--to", paused, ...passphrase);
  }

  const others = model.machines.filter((each) => each.host !== host && /member|stranded/.test(each.standing));
  world.notes.clear();
  noteResets(world, host, report.slice(report.lastIndexOf("The cluster is restored")).split("\n"));
  // The restore also brings back nodes that no longer exist.
  const kept = [...membersOf(model), ...others].map((each) => each.name);
  for (const lost of await readNames(world, host))
    if (!kept.includes(lost)) await administer(world, host, "remove-node", lost);
  if (passphraseFile === undefined && backupsOf(world, host).length > 0)
    await administer(world, host, "backups", "restore", "latest", "--dry-run");
}
