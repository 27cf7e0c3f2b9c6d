/**
 * Tests where the proxy stores the contents of Secrets, and what happens when nginx cannot load one.
 *
 * `../ingress.test.ts` runs these cases. Its fixture, `stage`, has an API server, Trivet's ingress controller and a
 * real nginx proxy. The Services v1, v2 and v3 are echo servers.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { systemClock } from "#lib/async/system-clock.ts";
import { stopProxy } from "#ingress/node/processes.ts";
import { Proxy } from "#ingress/node/proxy.ts";
import { moveSecretFiles } from "#ingress/node/secret-files-migration.ts";
import { watchTable } from "#ingress/node/subscription.ts";
import type { Table } from "#ingress/plan/model.ts";
import { must } from "../harness/harness.ts";
import { expectResponses } from "./clients.ts";
import { ingress } from "./ingresses.ts";
import type { Scenarios } from "./scenarios.ts";
import { named } from "./stage.ts";
import type { Stage } from "./stage.ts";

export const secretFileScenarios: Scenarios = {
  async "keys and passwords stay off the disk, and return after a reboot"(stage) {
    const secret = await stage.tlsSecret("private", "private.test");
    const keyLine = (secret["stringData"] as Record<string, string>)["tls.key"]!.split("\n")[2]!;
    const auth = "user:{PLAIN}marked-password";
    const tls = [{ hosts: ["private.test"], secretName: "private" }];
    await stage.apply(
      secret,
      named("Secret", "users", { stringData: { auth } }),
      ingress("private", ["private.test/*=v1"], { "auth-type": "basic", "auth-secret": "users" }, { tls }),
    );
    const isServed = () =>
      expectResponses(
        ["https://private.test/", { status: 401, certificate: "private.test" }],
        ["https://private.test/", "v1", { auth: "user:marked-password" }],
      );
    async function leakedFiles(): Promise<string[]> {
      const paths = (await must("find", [stage.dir, "-xdev", "-type", "f"])).trim().split("\n");
      return paths.filter((path) => [keyLine, auth].some((mark) => readFileSync(path).includes(mark)));
    }
    await isServed();
    const restart = await stage.stopProxyManager();
    try {
      await stopProxy(stage.dir);
      assert.deepEqual(await leakedFiles(), []);
      // Recreate the file layout of release 0.2.0.
      for (const name of ["table-0123", "table-0123.new", "files/0123"])
        writeFileSync(join(stage.dir, name), keyLine + auth);
      await moveSecretFiles(stage.dir, console);
    } finally {
      restart();
    }
    await isServed();
    const restartAgain = await stage.stopProxyManager();
    try {
      assert.equal(existsSync(join(stage.dir, "files/0123")), false);
      await stopProxy(stage.dir);
      assert.deepEqual(await leakedFiles(), []);
    } finally {
      restartAgain();
    }
    await isServed();
  },

  async "a CA bundle or certificate that nginx rejects does not block other routes"(stage) {
    await stage.apply(ingress("web", ["web.test/*=v1"]));
    await expectResponses(["web.test/", "v1"]);
    const table = new Map(await currentTable(stage));
    const frame = JSON.parse(table.get("frame")!) as { profiles: Record<string, object> };
    const tls = { verify: { hostname: "a.test", authorities: "badca" }, certificate: "badpair" };
    frame.profiles["rejected"] = { transport: { isHttp2: false, tls } };
    table.set("frame", JSON.stringify(frame)).set("file badca", '"text"').set("file badpair", '"text"');
    using cleanup = new DisposableStack();
    cleanup.defer(await stage.stopProxyManager());
    for (const isRunning of [true, false]) {
      if (!isRunning) await stopProxy(stage.dir);
      const proxy = new Proxy(stage.dir, new AbortController().signal, () => undefined, systemClock);
      await proxy.serve(table).finally(() => proxy.release());
      assert.deepEqual([...proxy.rejectedFiles.keys()].sort(), ["badca", "badpair"]);
      await expectResponses(["web.test/", "v1"]);
    }
  },
};

async function currentTable(stage: Stage): Promise<Table> {
  const stop = new AbortController();
  const { promise, resolve } = Promise.withResolvers<Table>();
  const ports = { transport: stage.as("admin", "system:masters"), logger: console };
  const following = watchTable(ports, stop.signal, resolve, () => undefined);
  await Promise.all([promise.then(() => stop.abort()), following]);
  return promise;
}
