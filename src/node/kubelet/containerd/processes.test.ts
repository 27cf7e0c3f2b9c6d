import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";

const inNamespace = ["--pid", "--fork", "--kill-child", "--mount-proc"];
const skip = spawnSync("unshare", [...inNamespace, "true"]).status !== 0 && needs.root;

/** Evaluates an expression in a PID namespace, in which PID 2 is a shell script with containerd's command line. */
function evaluateBeside(script: string, flags: string, expression: string): string {
  const program = `import * as processes from "./processes.ts"; console.log(JSON.stringify(${expression}))`;
  const start = `exec 3< <(exec -a containerd bash --norc -c "$1" - ${flags}); read -u 3; shift; exec "$@"`;
  // Bash reads ~/.bashrc if its input is a socket, and the commands there would take PID 2.
  const args = [...inNamespace, "bash", "--norc", "-c", start, "-", script, process.execPath, "-e", program];
  return execFileSync("unshare", args, { cwd: import.meta.dirname, encoding: "utf8" }).trim();
}

test("a child that still has containerd's command line is not taken for the daemon", { skip }, () => {
  // PID 10 is listed before PID 2.
  const script = "for i in {1..20}; do (kill -STOP $BASHPID) & done; echo; kill -STOP $$";
  assert.equal(evaluateBeside(script, "--config /node/config.toml", 'processes.findDaemon("/node")'), "2");
});

test("a process that a shim forks while the shims are killed is killed too", { skip }, () => {
  const script = "for i in {1..1000}; do (kill -STOP $BASHPID) & ((i > 1)) || echo; sleep 0.001; done";
  const remaining = 'await processes.killShims("/node/sock").then(() => processes.findShims("/node/sock"))';
  assert.equal(evaluateBeside(script, "-address /node/sock", remaining), "[]");
});

test("a node's own daemon and shims are not taken for those of another node", { skip }, () => {
  const others = `["/node", "/other"].map((dir) => processes.otherRuntimeProcesses(dir, dir + "/sock").length)`;
  for (const flags of ["--config /node/config.toml", "-address /node/sock"])
    assert.equal(evaluateBeside("echo; kill -STOP $$", flags, others), "[0,1]");
});

test("a process without root's privileges cannot pose as containerd", { skip }, () => {
  const imitation = `exec -a containerd bash --norc -c "echo; kill -STOP \\$\\$" - --config /node/config.toml`;
  const daemonAfter = (command: string): string =>
    evaluateBeside(`exec ${command} bash --norc -c '${imitation}'`, "", 'processes.findDaemon("/node") ?? 0');
  assert.equal(daemonAfter("env"), "2");
  assert.equal(daemonAfter("setpriv --reuid 54321"), "0");
  assert.equal(daemonAfter("setpriv --bounding-set -sys_admin --inh-caps -all"), "0");
});
