/** Gives this process the arguments, environment, working directory and standard streams of another one. */
import { dlopen } from "node:ffi";
import { closeSync, createReadStream, openSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { Readable, Writable } from "node:stream";
import { readIfExists } from "#lib/host/files.ts";
import { systemDirectories } from "#lib/host/paths.ts";

export interface Caller {
  pid: number;
  args: string[];
  env: Record<string, string>;
  /** What a running process cannot take over: credentials, limits, cgroups, and the variables that apply at its start. */
  profile: string;
}

const root = dirname(dirname(dirname(import.meta.dirname)));
const startVariables = /^(NODE_(?!TEST_|COMPILE_CACHE)|SSL_|LD_|OPENSSL_|TRIVET_FOLLOWED)/;
/** These numbers are the same on all architectures. */
const [pidfdOpen, pidfdGetfd] = [434, 438];
const { functions: libc } = dlopen(null, {
  syscall: { arguments: ["int32", "int32", "int32", "int32"], return: "int32" },
  dup2: { arguments: ["int32", "int32"], return: "int32" },
});

// Node's own streams would stay attached to the descriptors that they first saw.
defineStream("stdout", blockingWriter(1));
defineStream("stderr", blockingWriter(2));

export function readCaller(pid: number): Caller {
  const read = (name: string): string => readFileSync(`/proc/${pid}/${name}`, "utf8");
  const variables = read("environ").split("\0").slice(0, -1);
  const profile = [
    ...read("status").match(/^(Umask|[UG]id|Groups|Cap\w+|NoNewPrivs|Seccomp|Cpus_allowed):.*/gm)!,
    ...["limits", "cgroup", "oom_score_adj"].map(read),
    ...variables.filter((each) => startVariables.test(each)).toSorted(),
  ];
  return {
    pid,
    // The first two are the shell and the script.
    args: read("cmdline").split("\0").slice(2, -1),
    env: Object.fromEntries(variables.map((each) => each.split(/=(.*)/s, 2))),
    profile: profile.join("\n"),
  };
}

export function isCallerAlive({ pid }: Caller): boolean {
  return Boolean(readIfExists(`/proc/${pid}/cmdline`));
}

export function impersonate({ pid, args, env }: Caller): void {
  const pidfd = libc.syscall(pidfdOpen, pid, 0, 0);
  for (const descriptor of [0, 1, 2])
    moveDescriptor(libc.syscall(pidfdGetfd, pidfd, descriptor, 0), descriptor);
  closeSync(pidfd);
  defineStream("stdin", Readable.from(readInput(), { objectMode: false }));
  process.chdir(`/proc/${pid}/cwd`);
  process.argv = [process.execPath, join(root, "src/main/trivet.ts"), ...args];
  for (const name of Object.keys(process.env)) delete process.env[name];
  // The launcher sets these.
  Object.assign(process.env, env, {
    PATH: [...new Set([...(env["PATH"]?.split(":") ?? []), ...systemDirectories])].join(":"),
    NODE_COMPILE_CACHE: join(root, "node_modules/.cache/trivet"),
    MALLOC_ARENA_MAX: "2",
    TRIVET_ROOT: root,
    // A lab runs commands on its hosts, and these use the servers of those hosts.
    TRIVET_COMMAND: join(args[0] === "lab" ? import.meta.dirname : root, "trivet"),
  });
}

/** Closes the caller's streams, whose readers wait for that, and leaves its directory, which a test may unmount. */
export function detach(): void {
  for (const descriptor of [0, 1, 2]) moveDescriptor(openSync("/dev/null", "r+"), descriptor);
  process.chdir("/");
}

function moveDescriptor(from: number, to: number): void {
  if (libc.dup2(from, to) !== to) throw new Error(`failed to take over descriptor ${to}`);
  closeSync(from);
}

async function* readInput(): AsyncGenerator<Buffer> {
  // The stream must not close descriptor 0, which the next file would then get.
  const fs = {
    read: process.getBuiltinModule("node:fs").read,
    close: (_: number, done: () => void) => done(),
  };
  yield* createReadStream("", { fd: 0, fs });
}

function blockingWriter(descriptor: number): Writable {
  return new Writable({
    write(chunk: Buffer, _, done) {
      writeFileSync(descriptor, chunk);
      done();
    },
  });
}

function defineStream(name: "stdin" | "stdout" | "stderr", value: Readable | Writable): void {
  Object.defineProperty(process, name, { value, configurable: true });
}
