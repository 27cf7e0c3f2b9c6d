/**
 * Runs every command in one bad situation, and prints what each wrote to standard error, as JSON. `run.test.ts` starts
 * this file without privileges, in namespaces that have only loopback and empty temporary directories.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { spawn } from "node:child_process";
import { setMaxListeners } from "node:events";
import { chmodSync, cpSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createSecureServer } from "node:http2";
import { join } from "node:path";
import type { Argument, Command, Option } from "commander";
import { writeKubeconfig } from "#cluster/api-access/kubeconfig.ts";
import { writeJoinedKeys } from "#cluster/pki/issued-keys.ts";
import { ensureNodePki, readCredentials } from "#cluster/pki/pki.ts";
import { readIdentity, writeIdentity } from "#cluster/state/identity.ts";
import { Progress } from "#lib/async/progress.ts";
import { StatusError, succeeds } from "#lib/base/errors.ts";
import { version } from "#lib/base/version.ts";
import { writePidFile } from "#lib/host/pid-file.ts";
import { stoppedNode } from "#ops/setup/stopped-node.test-support.ts";
import { createProgram } from "./program.ts";
import { pathOf, runProgram } from "./run.ts";
import type { CommandContext } from "./shared/context.ts";

export type Situation = keyof typeof situations;

/** Each function changes a copy of a stopped control-plane node. */
const situations = {
  "no node": (dataDir) => rmSync(dataDir, { recursive: true }),
  "no sudo": (dataDir) => chmodSync(dataDir, 0),
  "a worker": (dataDir) => changeRole(dataDir, "worker"),
  "a witness": (dataDir) => changeRole(dataDir, "witness"),
  "a stopped node": () => undefined,
  "a corrupt node.json": (dataDir) => writeFileSync(join(dataDir, "node.json"), "{"),
  "a full disk": () => undefined,
  "a failing API server": pretendToRun,
} satisfies Record<string, (dataDir: string) => void>;

/** Valid values by command, or by the name of an argument or flag. Other inputs take any word. */
const samples: Record<string, string> = {
  "settings get": "audit-log",
  "settings set": "audit-log=on",
  "settings unset": "audit-log",
  "lab clock": "n1 1s",
  "lab delay": "n1 1s",
  "lab loss": "n1 1",
  "fetch-tool": "helm",
  "microk8s refresh-certs": "--check",
  // It runs `start`, but has no flag that shortens its wait of two minutes.
  "microk8s start": "--help",
  // It uses no node, and would run until it is interrupted.
  "test-cluster": "--help",
  "images approve": `a sha256:${"0".repeat(64)}`,
  kubectl: "get nodes",
  "microk8s kubectl": "get nodes",
  helm: "list",
  "microk8s helm": "list",
  undelete: "configmap a",
  rollback: "configmap a",
  "backups restore-volumes": "a --all",
  "volumes purge": "--all",
  addon: "metrics",
  kind: "configmap",
  query: "SELECT(1)",
};

export function* runnableCommands(parent: Command): Generator<Command> {
  for (const command of parent.commands) {
    if (command.commands.length === 0 || command.options.some(({ long }) => long === "--data-dir"))
      yield command;
    yield* runnableCommands(command);
  }
}

if (import.meta.main) await runAll(process.argv[2] as Situation);

async function runAll(situation: Situation): Promise<void> {
  const { dataDir: original } = await stoppedNode({ after: () => undefined });
  const pki = await ensureNodePki(original, readIdentity(original)!, Date.now());
  writeKubeconfig(original, "https://127.0.0.1:16443", pki);
  writeIdentity(original, { ...readIdentity(original)!, state: "ready" });
  const commands = [...runnableCommands(createProgram({} as CommandContext))];
  const dataDirs = ["tools", ...commands.keys()].map((name) => `/tmp/node-${name}`);
  for (const dataDir of dataDirs) {
    cpSync(original, dataDir, { recursive: true });
    situations[situation](dataDir);
  }
  process.env["TRIVET_DATA_DIR"] = dataDirs.shift();
  mkdirSync("/tmp/cwd");
  process.chdir("/tmp/cwd");
  if (situation !== "no sudo") process.getuid = () => 0;
  if (situation === "a failing API server") serveFailures(original);
  if (situation === "a full disk") succeeds(() => writeFileSync("/tmp/filler", Buffer.alloc(64 * 2 ** 20)));

  const written = new AsyncLocalStorage<string[]>();
  const write = process.stderr.write.bind(process.stderr);
  process.stderr.write = (text: string) => Boolean(written.getStore()?.push(text) ?? write(text));
  setMaxListeners(0, process as never, process.stdout, process.stderr);
  const context: CommandContext = {
    launcher: "/bin/false",
    version,
    progress: new Progress((text) => process.stderr.write(text), Date.now),
    print: () => undefined,
    serve: async () => undefined,
    addonCheck: async () => undefined,
  };
  const results = await Promise.all(
    commands.map(async (command, index) => {
      const texts: string[] = [];
      await written.run(texts, () => runProgram(createProgram(context), wordsFor(command, dataDirs[index]!)));
      return [pathOf(command), texts.join("")];
    }),
  );
  process.stdout.write(`\n${JSON.stringify(Object.fromEntries(results))}\n`, () => process.exit(0));
}

function wordsFor(command: Command, dataDir: string): string[] {
  const path = pathOf(command);
  const valueOf = (input: Argument | Option): string => input.argChoices?.[0] ?? samples[input.name()] ?? "a";
  const common: Record<string, string[]> = { "--data-dir": [dataDir], "--yes": [], "--timeout": ["1s"] };
  return [
    ...path.split(" "),
    ...command.options.flatMap((option) => {
      const values = option.mandatory ? [valueOf(option)] : common[option.long!];
      return values ? [option.long!, ...values] : [];
    }),
    ...(samples[path]?.split(" ") ??
      command.registeredArguments.filter((each) => each.required).map(valueOf)),
  ];
}

function changeRole(dataDir: string, role: "worker" | "witness"): void {
  const [identity, tls] = [readIdentity(dataDir)!, readCredentials(dataDir, "agent")];
  for (const name of readdirSync(dataDir)) rmSync(join(dataDir, name), { recursive: true });
  writeIdentity(dataDir, { ...identity, role, endpoints: ["127.0.0.1:16443"] });
  writeJoinedKeys(dataDir, role, tls);
  pretendToRun(dataDir);
}

function pretendToRun(dataDir: string): void {
  writePidFile(join(dataDir, "trivet.pid"), spawn("sleep", ["600"]).pid!);
}

function serveFailures(dataDir: string): void {
  const status = new StatusError("InternalError", "the server's own words").toStatus();
  createSecureServer({ ...readCredentials(dataDir, "api-server"), allowHTTP1: true }, (_, response) =>
    response.writeHead(500, { "content-type": "application/json" }).end(JSON.stringify(status)),
  ).listen(16443, "127.0.0.1");
}
