import assert from "node:assert/strict";
import { mkdir, mkdtemp, rm, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { Plugin, PluginHandler } from "./handshake.ts";
import { serveRegistrar } from "./plugin-server.test-support.ts";
import { PluginRegistry } from "./registry.ts";

test("a plugin is registered while its socket exists, and again when the socket is replaced", async (t) => {
  const { directory, log, registry, serve } = await setUp(t);
  const early = await serve("early.sock", { name: "early" });
  registry.start();
  await until(() => early.results.length === 1, "the registration result");
  await mkdir(join(directory, "below"));
  const late = await serve("below/late.sock", { name: "late", endpoint: "/elsewhere" });
  await until(() => late.results.length === 1, "the registration result");
  const second = await serve("early.sock", { name: "early" });
  await until(() => second.results.length === 1, "the registration result");
  await late.close();
  await until(() => log.length === 5, "the deregistration");
  const earlyEntry = `+early ${directory}/early.sock`;
  assert.deepEqual(log, [earlyEntry, "+late /elsewhere", "-early", earlyEntry, "-late"]);
  assert.deepEqual([...early.results, ...late.results, ...second.results], ["", "", ""]);
});

test("a rejected plugin receives the reason, and a hanging plugin blocks no others", async (t) => {
  const { directory, log, registry, serve } = await setUp(t);
  registry.start();
  await serve("hangs.sock", { name: "hangs" });
  await serve(".hidden.sock", { name: "hidden" });
  const rejected = [
    await serve("a.sock", { type: "constructor" }),
    await serve("b.sock", { supportedVersions: [] }),
    await serve("c.sock", { name: "fails" }),
  ];
  await until(() => rejected.every(({ results }) => results.length > 0), "the registration results");
  assert.deepEqual(
    rejected.map(({ results }) => results[0]?.replace("RegisterPlugin error -- ", "")),
    [
      `no handler registered for plugin type: constructor at socket ${directory}/a.sock`,
      "plugin validation failed with err: no version",
      "plugin registration failed with err: broken",
    ],
  );
  assert.ok(!log.some((line) => line.startsWith("+")));
});

test("a symlink to a socket is registered, and other symlinks are skipped", async (t) => {
  const { directory, log, registry, serve } = await setUp(t);
  const plugin = await serve(".target.sock", {});
  const links = { "a-loop": "a-loop", "b-dangling": "nothing", "c-directory": ".", "d.sock": ".target.sock" };
  for (const [name, target] of Object.entries(links)) await symlink(target, join(directory, name));
  registry.start();
  await until(() => plugin.results.length === 1, "the registration result");
  assert.deepEqual(log, [`+a ${directory}/d.sock`]);
});

async function setUp(t: TestContext) {
  const directory = await mkdtemp(join(tmpdir(), "plugins-"));
  const log: string[] = [];
  const handler: PluginHandler = {
    validate: ({ supportedVersions }) => assert.ok(supportedVersions.length > 0, "no version"),
    async register({ name, endpoint }) {
      if (name === "hangs") await new Promise(() => undefined);
      if (name === "fails") throw new Error("broken");
      log.push(`+${name} ${endpoint}`);
    },
    deregister: async ({ name }) => void log.push(`-${name}`),
  };
  const handlers = { Test: async () => handler };
  const registry = new PluginRegistry({ directory, handlers, clock: systemClock, logger: silentLogger });
  t.after(() => registry.close());
  t.after(() => rm(directory, { recursive: true }));
  const serve = async (file: string, plugin: Partial<Plugin>) => {
    const defaults = { type: "Test", name: "a", endpoint: "", supportedVersions: ["1"] };
    const server = await serveRegistrar(join(directory, file), { ...defaults, ...plugin });
    t.after(() => server.close());
    return server;
  };
  return { directory, log, registry, serve };
}
