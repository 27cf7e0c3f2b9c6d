/** Tests the containerd supervisor against a fake containerd. */
import assert from "node:assert/strict";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { parse } from "smol-toml";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { mergeConfig } from "./merge-config.ts";
import { findDaemon, isAlive, stopDaemon } from "./processes.ts";
import { startContainerd } from "./supervisor.ts";
import { RuntimeClient } from "../cri/runtime-client.ts";

/**
 * Like a containerd that is still recovering its containers, the fake listens but fails the first calls. If a file
 * named after a startup stage exists, the fake kills itself at that stage, once.
 */
const fakeContainerd = (socket: string): string => `
import { existsSync, rmSync } from "node:fs";
import grpc from "${import.meta.resolve("@grpc/grpc-js")}";
import loader from "${import.meta.resolve("@grpc/proto-loader")}";
const types = loader.loadSync("${join(import.meta.dirname, "../cri/cri.proto")}");
function reach(moment) {
  const path = import.meta.dirname + "/" + moment;
  if (!existsSync(path)) return;
  rmSync(path);
  process.kill(process.pid, "SIGKILL");
}
reach("before it listens");
const hasCri = !existsSync(import.meta.dirname + "/no CRI");
let calls = 0;
const early = { code: grpc.status.UNKNOWN, details: "server is not initialized yet" };
const server = new grpc.Server();
server.addService(types["runtime.v1.RuntimeService"], {
  Status(_, respond) {
    reach("while it loads");
    if (!hasCri || existsSync(import.meta.dirname + "/no CRI " + process.pid))
      return respond({ code: grpc.status.UNIMPLEMENTED, details: "unknown service" });
    if (++calls > 3) respond(null, { status: { conditions: [] } });
    else respond(early);
  },
});
rmSync("${socket}", { force: true });
server.bindAsync("unix://${socket}", grpc.ServerCredentials.createInsecure(), () => undefined);
`;

test("containerd leaves the NRI socket to another runtime, for as long as that listens", async (t) => {
  const { dir, start } = setUp(t);
  const config = () => readFileSync(join(dir, "config.toml"), "utf8");
  const other = createServer((socket) => socket.destroy()).listen(join(dir, "nri.sock"));
  t.after(() => other.close());
  const { socket } = await start();
  assert.ok(config().includes(`socket_path = "${socket}.nri"`));
  other.close();
  await stopDaemon(dir);
  await start();
  assert.doesNotMatch(config(), /socket_path/);
});

test("containerd is told to import no files, with and without merged drop-ins", async (t) => {
  const { dir, start } = setUp(t);
  const imports = () => parse(readFileSync(join(dir, "config.toml"), "utf8"))["imports"];
  await start();
  assert.deepEqual(imports(), []);
  const dropIn = { path: "a.toml", text: 'imports = ["/etc/containerd/conf.d/*.toml"]' };
  const merged = mergeConfig(readFileSync(join(dir, "config.toml"), "utf8"), [dropIn]);
  assert.deepEqual(parse(merged)["imports"], []);
});

test("containerd counts as started when it responds, not when it listens", async (t) => {
  const runtime = new RuntimeClient((await setUp(t).start()).socket);
  t.after(() => runtime.close());
  assert.deepEqual(await runtime.conditions(), []);
});

test("containerd is adopted as long as its settings are the same", async (t) => {
  const { dir, start } = setUp(t);
  const first = await start();
  assert.ok(
    readFileSync(join(dir, "config.toml"), "utf8").includes(
      `config_path = "${dir}/certs.d:/etc/containerd/certs.d"`,
    ),
  );
  assert.equal((await start()).pid, first.pid);
  writeFileSync(join(dir, "environment"), '# for pulls\nexport HTTPS_PROXY="http://proxy.test:3128"\n');
  const second = await start();
  assert.equal(isAlive(first.pid), false);
  assert.ok(
    readFileSync(`/proc/${second.pid}/environ`, "utf8")
      .split("\0")
      .includes("HTTPS_PROXY=http://proxy.test:3128"),
  );
});

test("state from before a reboot is removed, and a failed start reports its cause", async (t) => {
  const { dir, start } = setUp(t);
  mkdirSync(join(dir, "state/task"), { recursive: true });
  writeFileSync(join(dir, "containerd"), "#!/bin/sh\necho no overlayfs; exit 1\n");
  await assert.rejects(start(), /failed to start containerd: no overlayfs; see /);
  assert.deepEqual(readdirSync(join(dir, "state")), []);
});

for (const moment of ["before it listens", "while it loads"])
  test(`containerd is restarted if it is killed ${moment}`, async (t) => {
    const { dir, start } = setUp(t);
    writeFileSync(join(dir, moment), "");
    assert.ok(isAlive((await start()).pid));
    assert.equal(existsSync(join(dir, moment)), false);
  });

test("a containerd without its CRI plugin is neither left running nor adopted", async (t) => {
  const { dir, start } = setUp(t);
  writeFileSync(join(dir, "no CRI"), "");
  await assert.rejects(start(), /its CRI plugin did not load/);
  assert.equal(findDaemon(dir), undefined);
  rmSync(join(dir, "no CRI"));
  const { pid } = await start();
  writeFileSync(join(dir, `no CRI ${pid}`), "");
  assert.notEqual((await start()).pid, pid);
});

test("a step is retried only if containerd died while it ran", async (t) => {
  const containerd = await startContainerd(setUp(t).options);
  const runtime = new RuntimeClient(containerd.socket);
  const pids: number[] = [];
  try {
    await containerd.withRestarts(async () => {
      if (pids.push(containerd.pid) === 1) {
        process.kill(containerd.pid, "SIGKILL");
        await until(() => !isAlive(pids[0]!), "containerd to exit");
        throw new Error("connection dropped");
      }
      await runtime.conditions();
    });
    assert.equal(new Set(pids).size, 2);
    await assert.rejects(
      containerd.withRestarts(() => Promise.reject(new Error("no space left"))),
      /no space left/,
    );
  } finally {
    runtime.close();
    await containerd.close();
  }
});

function setUp(t: TestContext) {
  const dir = mkdtempSync(join(tmpdir(), "trivet-containerd-"));
  const program = join(dir, "program.mjs");
  const containerdPath = join(dir, "containerd");
  writeFileSync(program, fakeContainerd(join(dir, "containerd.sock")));
  writeFileSync(containerdPath, `#!/bin/bash\nexec -a containerd "${process.execPath}" "${program}" "$@"\n`);
  chmodSync(containerdPath, 0o755);
  const options = {
    dir,
    sandboxImage: "pause",
    cniConfDir: join(dir, "cni"),
    containerdPath,
    environmentFile: join(dir, "environment"),
    nriSocket: join(dir, "nri.sock"),
    logger: silentLogger,
  };
  t.after(async () => {
    await stopDaemon(dir);
    rmSync(dir, { recursive: true });
  });
  const start = async () => {
    const containerd = await startContainerd(options);
    await containerd.close();
    return containerd;
  };
  return { dir, options, start };
}
