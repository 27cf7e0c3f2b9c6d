/** Checks which modules each entry point loads. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

/** Returns the URLs of all modules that a new process loads when it imports these files. */
function loadedBy(files: string[], ...flags: string[]): string[] {
  const script = `
    const urls = [];
    (await import("node:module")).registerHooks({ load: (url, context, next) => (urls.push(url), next(url, context)) });
    for (const file of ${JSON.stringify(files.map((each) => import.meta.resolve(each)))}) await import(file);
    console.log(JSON.stringify(urls.sort()));`;
  const args = [...flags, "--input-type=module", "--eval", script];
  return JSON.parse(execFileSync(process.execPath, args, { encoding: "utf8" })) as string[];
}

const commandLine = ["#cli/program.ts", "#cli/lab/commands.ts"];

test("the fast import resolver finds the same files as Node", () => {
  const found = loadedBy(commandLine, `--import=${import.meta.dirname}/own-imports.ts`);
  assert.ok(found.includes(import.meta.resolve("#lib/base/errors.ts")));
  const isFile = (url: string) => url.startsWith("file:");
  assert.deepEqual(found.filter(isFile), loadedBy(commandLine).filter(isFile));
});

test("a control-plane node starts without loading yaml or test clusters", () => {
  const node = ["./serve.ts", "./roles/control-plane.ts", "./components/node.ts"];
  assert.deepEqual(
    loadedBy([...commandLine, ...node]).filter((url) => /\/(node_modules\/yaml|test-cluster)\//.test(url)),
    [],
  );
});

test("help, version and kubectl load no schemas", () => {
  const loaded = loadedBy([...commandLine, "#cli/version/version.ts", "#cli/tools/kubectl.ts"]);
  assert.ok(!loaded.includes(import.meta.resolve("valibot")));
});

test("the resource descriptors load no other module", () => {
  const table = "#kube/kinds/resources.ts";
  assert.deepEqual(loadedBy([table]), [import.meta.resolve(table)]);
});

test("status does not load the registry of kinds", () => {
  assert.ok(!loadedBy(["#cli/status/status.ts"]).includes(import.meta.resolve("#kube/kinds/all.ts")));
});

test("a node starts without the code for sessions, logs and running pulls", () => {
  const loaded = loadedBy(["./serve.ts", "./roles/control-plane.ts", "./components/node.ts"]);
  const unwanted =
    /\/(http\/(session-relay|spdy-frames)|listener\/web-sockets|stream\/(log.*|pod-requests|sessions)|pulls\/(pull-lease|resumable-pulls))\.ts$/;
  for (const file of ["#apiserver/server/listener/upgrade.ts", "#node/kubelet/stream/server.ts"])
    assert.ok(loaded.includes(import.meta.resolve(file)), file);
  assert.deepEqual(
    loaded.filter((url) => unwanted.test(url)),
    [],
  );
});

test("a node starts without the code for users", () => {
  const loaded = loadedBy(["./serve.ts", "./roles/control-plane.ts", "./components/node.ts"]);
  assert.deepEqual(
    loaded.filter((url) => /\/(cluster\/users\/|user-tokens|credential-leases)/.test(url)),
    [],
  );
});

test("a worker starts without API server modules, schemas or rarely used libraries", () => {
  const loaded = loadedBy([...commandLine, "./serve.ts", "./roles/worker.ts"]);
  const unwanted =
    /\/src\/(apiserver\/(admission|registry)|datastore\/store|kube\/kinds\/schema)\/|\/node_modules\/(yaml|ws|tar-stream)\//;
  assert.ok(loaded.includes(import.meta.resolve("#node/kubelet/agent.ts")));
  assert.deepEqual(
    loaded.filter((url) => unwanted.test(url)),
    [],
  );
});

test("daily backups load neither the backup controller nor the code that restores", () => {
  const loaded = loadedBy(["./serve.ts", "./roles/control-plane.ts"]);
  const unwanted = /\/backup\/(controller|take|backup-values|recover|restore)\.ts$/;
  assert.ok(loaded.includes(import.meta.resolve("#ops/backup/daily.ts")));
  assert.deepEqual(
    loaded.filter((url) => unwanted.test(url)),
    [],
  );
});
