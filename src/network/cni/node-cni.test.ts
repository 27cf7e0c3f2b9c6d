import assert from "node:assert/strict";
import {
  globSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { describe, test } from "node:test";
import type { TestContext } from "node:test";
import type { HostLayout } from "#cluster/state/host-layout.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import type { CniSettings } from "./cni-config.ts";
import { replaceConfig } from "./config-files.ts";
import { prepareCni } from "./node-cni.ts";
import type { NodeCni } from "./node-cni.ts";
import { releaseStandardDirectories } from "./standard-directories.ts";
import type { CniDirectories } from "./standard-plugins.ts";

const standardFile = "etc/net.d/09-trivet.conflist";
const privateFile = "data/cni/net.d/10-trivet.conflist";
const installer = { volumes: [{ name: "cni", hostPath: { path: "/etc/cni/net.d" } }] };
const mesh = { type: "mesh", kubeconfig: "/somewhere" };

class Host {
  readonly root = mkdtempSync(join(tmpdir(), "trivet-cni-"));
  readonly directories: CniDirectories = {
    cniConfDir: this.path("etc/net.d"),
    cniBinDir: this.path("opt/bin"),
  };
  elapsedMs = 0;
  otherKubelet: number | undefined;

  constructor(t: TestContext) {
    t.after(() => rmSync(this.root, { recursive: true }));
    for (const name of ["bridge", "macvlan", "portmap"]) this.write(`lib/${name}`, plugin("0.4.0", "1.0.0"));
  }

  prepare(layout: HostLayout, { dataDir = "data", isExternal = false } = {}): Promise<NodeCni> {
    return prepareCni({
      paths: nodePaths(this.path(dataDir)),
      layout,
      isExternal,
      findOtherKubelet: () => this.otherKubelet,
      directories: this.directories,
      sourceDirectories: [this.path("opt/bin"), this.path("lib")],
      clock: { ...systemClock, monotonicMs: () => this.elapsedMs },
      logger: silentLogger,
    });
  }

  async start(layout: HostLayout, settings = this.settings()): Promise<NodeCni> {
    const cni = await this.prepare(layout);
    await cni.configure(settings);
    return cni;
  }

  settings(mtu = 1450, prefix = "10.42.0"): CniSettings {
    const block = { podCIDR: `${prefix}.0/24`, gatewayIP: `${prefix}.1` };
    return { blocks: [block], mtu, dataDir: this.path("data/cni/data") };
  }

  reset(dataDir = "data"): Promise<void> {
    return releaseStandardDirectories(nodePaths(this.path(dataDir)), this.directories);
  }

  path(file: string): string {
    return join(this.root, file);
  }

  read(file: string): string {
    return readFileSync(this.path(file), "utf8");
  }

  write(file: string, content: string | object): void {
    mkdirSync(dirname(this.path(file)), { recursive: true });
    writeFileSync(this.path(file), typeof content === "string" ? content : JSON.stringify(content), {
      mode: 0o755,
    });
  }

  chained(file: string): object {
    const list = JSON.parse(this.read(file)) as { plugins: object[] };
    return { ...list, plugins: [...list.plugins, mesh] };
  }

  configs(directory = "etc/net.d"): string[] {
    return globSync("*.{conf,conflist}", { cwd: this.path(directory) }).sort();
  }

  sharedFiles(): Record<string, string> {
    const files = globSync("{etc,opt}{,/**/*,/*/.*}", { cwd: this.root });
    return Object.fromEntries(
      files.map((file) => [file, lstatSync(this.path(file)).isFile() ? this.read(file) : ""]),
    );
  }
}

function plugin(...supportedVersions: string[]): string {
  return `#!/bin/sh\necho '${JSON.stringify({ supportedVersions })}'\n`;
}

function network(name: string): object {
  return { name, plugins: [{ type: "bridge", bridge: name }] };
}

for (const [layout, file] of [
  ["standard", standardFile],
  ["private", privateFile],
] as const)
  describe(`in the ${layout} layout`, () => {
    const front = join(dirname(file), "00-front.conflist");

    test("a file that an installer has extended is not written again", async (t) => {
      const host = new Host(t);
      assert.equal((await host.start(layout)).hasOtherPlugins(), false);
      host.write(file, host.chained(file));
      const text = host.read(file);
      assert.equal((await host.start(layout)).hasOtherPlugins(), true);
      assert.equal(host.read(file), text);
    });

    test("a new MTU and pod range reach every copy, and added plugins stay", async (t) => {
      const host = new Host(t);
      await host.start(layout);
      host.write(front, { name: "front", plugins: [{ type: "multus", delegates: [host.chained(file)] }] });
      host.write(file, host.chained(file));
      const expected = [front, file].map((each): unknown =>
        JSON.parse(host.read(each).replace(":1450", ":1300").replaceAll("10.42.0", "10.42.7")),
      );
      await host.start(layout, host.settings(1300, "10.42.7"));
      assert.deepEqual(
        [front, file].map((each): unknown => JSON.parse(host.read(each))),
        expected,
      );
    });

    test("a file that was renamed in favour of a copy returns only when the copy is gone", async (t) => {
      const host = new Host(t);
      const cni = await host.start(layout);
      host.write(front, host.chained(file));
      renameSync(host.path(file), host.path(`${file}.cilium_bak`));
      await cni.configure(host.settings(1300));
      assert.deepEqual(host.configs(dirname(file)), ["00-front.conflist"]);
      assert.match(host.read(`${file}.cilium_bak`), /"mtu": 1300/);
      rmSync(host.path(front));
      await cni.configure(host.settings(1300));
      assert.match(host.read(file), /"mtu": 1300/);
    });

    for (const end of ["its return", "the timeout"])
      test(`pods wait for a plugin that a shutdown removed, until ${end}`, async (t) => {
        const host = new Host(t);
        const before = await host.start(layout);
        const plain = host.read(file);
        host.write(file, host.chained(file));
        await before.close();
        host.write(file, plain);
        await before.configure(host.settings());
        const cni = await host.start(layout);
        host.elapsedMs += 3_600_000;
        await cni.prepareSandbox(installer);
        await cni.prepareSandbox({ hostNetwork: true });
        await assert.rejects(cni.prepareSandbox({}), /waiting up to 5 minutes for mesh/);
        if (end === "its return") host.write(file, host.chained(file));
        else host.elapsedMs += 300_000;
        await cni.prepareSandbox({});
      });

    test("no pod waits for a plugin that was uninstalled from a running node", async (t) => {
      const host = new Host(t);
      const cni = await host.start(layout);
      host.write(front, { type: "shim", clusterNetwork: `/host/${file}` });
      await cni.prepareSandbox({});
      rmSync(host.path(front));
      await cni.prepareSandbox({});
      await (await host.start(layout)).prepareSandbox({});
    });

    test("a truncated file is left to its writer, and is later replaced without letting pods past its plugins", async (t) => {
      const host = new Host(t);
      const cni = await host.start(layout);
      host.write(file, host.chained(file));
      await cni.prepareSandbox({});
      host.write(file, "{");
      await assert.rejects(cni.configure(host.settings()), /another process is changing it/);
      assert.equal(host.read(file), "{");
      utimesSync(host.path(file), 1, 1);
      await cni.configure(host.settings());
      assert.match(host.read(file), /trivet0/);
      await assert.rejects(cni.prepareSandbox({}), /for mesh/);
    });
  });

test("a concurrent change is not overwritten", (t) => {
  const host = new Host(t);
  host.write(standardFile, "new");
  assert.throws(() => replaceConfig(host.path(standardFile), "old", {}), /another process/);
  assert.equal(host.read(standardFile), "new");
});

test("leftovers never take over, and a reset puts them back", async (t) => {
  const host = new Host(t);
  host.write("etc/net.d/00-multus.conf", { type: "multus-shim", clusterNetwork: `/host/${standardFile}` });
  const untouched = ["10-calico.conflist", "10-flannel.conflist", "87-podman.conflist"];
  for (const name of ["05-cilium.conflist", ...untouched]) host.write(`etc/net.d/${name}`, network(name));
  host.write(`${standardFile}.backup`, network("edited"));
  host.write("opt/bin/bridge", plugin("0.3.1"));
  host.write("opt/bin/portmap", plugin("1.0.0", "1.1.0"));
  symlinkSync("/nonexistent", host.path("opt/bin/macvlan"));
  const before = host.sharedFiles();

  const cni = await host.prepare("standard");
  assert.equal(cni.isConfigured(), false);
  for (const spec of [{}, { ...installer, hostNetwork: true }])
    await assert.rejects(cni.prepareSandbox(spec), /missing or invalid/);
  await cni.configure(host.settings());
  await cni.prepareSandbox({});
  assert.deepEqual(host.configs().slice(0, 4), ["09-trivet.conflist", ...untouched]);
  for (const name of ["bridge", "macvlan"])
    assert.equal(host.read(`opt/bin/${name}`), host.read(`lib/${name}`));
  assert.equal(host.read("opt/bin/portmap"), before["opt/bin/portmap"]);
  await host.reset();
  assert.deepEqual(host.sharedFiles(), before);
});

test("a network that appears in front later is renamed before the next pod, and no version of it is lost", async (t) => {
  const host = new Host(t);
  const cni = await host.start("standard");
  for (const name of ["first", "second", "second"]) {
    host.write("etc/net.d/0net.conflist", network("harmless"));
    host.write("etc/net.d/01.conflist", network(name));
    await assert.rejects(cni.prepareSandbox({}), /just been repaired/);
    await cni.prepareSandbox({});
  }
  assert.deepEqual(
    host.configs().map((name) => /"name": ?"(\w+)/.exec(host.read(`etc/net.d/${name}`))?.[1]),
    ["trivet", "harmless", "first", "second"],
  );
});

for (const isExternal of [false, true])
  test(`copies follow their package until they are overwritten (external network: ${isExternal})`, async (t) => {
    const host = new Host(t);
    const cni = await host.prepare("standard", { isExternal });
    host.write("opt/bin/portmap", plugin("1.1.0"));
    for (const name of ["bridge", "portmap"]) host.write(`lib/${name}`, plugin("0.4.0", "1.0.0", "1.1.0"));
    await cni.prepareSandbox();
    assert.equal(host.read("opt/bin/bridge"), host.read("lib/bridge"));
    await host.reset();
    assert.deepEqual(host.sharedFiles(), { opt: "", "opt/bin": "", "opt/bin/portmap": plugin("1.1.0") });
  });

test("added plugins move to the standard layout, and keep the network there", async (t) => {
  const host = new Host(t);
  await host.start("private");
  assert.deepEqual(host.sharedFiles(), {});
  const plain = host.read(privateFile);
  host.write(privateFile, host.chained(privateFile));
  host.write("data/cni/net.d/mesh.d/kubeconfig", "secret");
  host.write("lib/mesh", plugin("1.0.0"));
  for (const layout of ["standard", "private"] as const) {
    await (await host.prepare(layout)).prepareSandbox({});
    assert.match(host.read(standardFile), /"mesh"/);
    assert.equal(host.read("data/cni/net.d/mesh.d/kubeconfig"), "secret");
    assert.equal(host.read("opt/bin/mesh"), host.read("lib/mesh"));
  }
  host.write(standardFile, plain);
  rmSync(host.path("etc/net.d/mesh.d"), { recursive: true });
  await host.prepare("private");
  assert.equal(host.read(privateFile), plain);
  assert.deepEqual(host.sharedFiles(), {});
});

const blockers: Record<string, (host: Host) => unknown> = {
  "belong to another node": (host) => host.prepare("standard", { dataDir: "other" }),
  "serve another kubelet"(host) {
    host.write("etc/net.d/05-cilium.conflist", network("cilium"));
    host.otherKubelet = 7;
  },
  "cannot be created": (host) => host.write("opt", ""),
  "lead into a snap"(host) {
    host.write("etc/snap/10-calico.conflist", network("calico"));
    symlinkSync("snap", host.path("etc/net.d"));
  },
};
for (const [name, arrange] of Object.entries(blockers))
  test(`the network stays private if the directories ${name}`, async (t) => {
    const host = new Host(t);
    await arrange(host);
    const before = host.sharedFiles();
    await (await host.start("standard")).prepareSandbox({});
    assert.match(host.read(privateFile), /trivet0/);
    assert.deepEqual(host.sharedFiles(), before);
    await host.reset();
    assert.deepEqual(host.sharedFiles(), before);
  });
