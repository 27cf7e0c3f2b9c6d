/** Tests the registry's access control, garbage collection and standby against real Distribution. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, readlinkSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { Readable } from "node:stream";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import type { RegistryClient } from "#addons/registry/registry-client.ts";
import { listen } from "#addons/registry/listener.ts";
import type { CollectedGarbage } from "#kube/contracts/registry.ts";
import * as resources from "#kube/kinds/resources.ts";
import { commandLineOf } from "#lib/host/processes.ts";
import { must, waitFor } from "../../harness/harness.ts";
import { certificates, skip, startSite } from "./site.ts";

/** Returns the status codes of a pull, a push and a control-plane operation. */
async function probeAccess(caller: RegistryClient): Promise<string> {
  const requests = [
    caller.send("GET", "/v2/"),
    caller.send("POST", "/v2/x/blobs/uploads/"),
    caller.send("POST", "/trivet/inventory"),
  ];
  return (await Promise.all(requests)).map((each) => each.resume().statusCode).join(" ");
}

test("each caller has only its own permissions, until they are revoked", { skip }, async (context) => {
  const site = await startSite(context);
  const a = await site.node("a");
  await site.node("b");
  await a.enable();
  const { push, pull } = (await a.command("access")).passwords;
  const node = a.as(await certificates("system:node:b", "system:nodes"));
  for (const login of [
    {},
    { auth: "push:" },
    { auth: `push:${pull}` },
    await certificates("system:node:b", "team"),
  ])
    assert.equal(await probeAccess(a.as(login)), "401 401 401");
  assert.equal(await probeAccess(node), "200 403 403");
  assert.equal(await probeAccess(a.as({ auth: `pull:${pull}` })), "200 403 403");
  assert.equal(await probeAccess(a.as({ auth: `push:${push}` })), "200 202 403");
  await a.command("rotate");
  assert.equal(await probeAccess(a.as({ auth: `push:${push}` })), "401 401 401");
  await site.client.delete(resources.nodes, undefined, "b");
  await waitFor("the removed node to be rejected", async () => (await probeAccess(node)) === "401 401 401");
});

test("Distribution runs unprivileged and is restarted", { skip }, async (context) => {
  const a = await (await startSite(context)).node("a");
  await a.enable();
  const image = await a.images.image("1");
  const pid = readdirSync("/proc")
    .map(Number)
    .find(
      (each) => commandLineOf(each)[0] === "./docker-registry" && readlinkSync(`/proc/${each}/cwd`) === a.dir,
    );
  assert.ok(pid);
  assert.match(
    readFileSync(`/proc/${pid}/status`, "utf8"),
    /Uid:(\t60932){4}.*CapEff:\t0+\n.*NoNewPrivs:\t1/s,
  );
  process.kill(pid, "SIGKILL");
  await waitFor("the process to exit", () => commandLineOf(pid).length === 0);
  await waitFor("the image", () => a.images.has(image));
});

test(
  "garbage collection keeps platforms, signatures, digests in use and unfinished pushes",
  { skip },
  async (context) => {
    const site = await startSite(context);
    const { images, ...a } = await site.node("a");
    await a.enable();
    assert.deepEqual(await a.command("gc"), { manifests: 0, blobs: 0, sizeBytes: 0 });
    const [old, used, tagged] = [
      await images.multiArch("1"),
      await images.multiArch("1"),
      await images.multiArch("1"),
    ];
    const signature = await images.image("signature", [], tagged);
    const base = await images.blob();
    await images.image("base", [base]);
    for (const tag of ["signature", "base"]) await a.command("untag", `image=team/app:${tag}`);
    await site.client.create(resources.podTemplates, {
      metadata: { namespace: "default", name: "app" },
      template: { spec: { containers: [{ name: "app", image: `localhost:32000/team/app@${used.digest}` }] } },
    });
    (await images.api.sendOrThrow("HEAD", `/v2/team/app/blobs/${base.digest}`)).resume();
    const [uploaded, pendingUpload, platform] = [
      await images.blob(),
      await images.upload(),
      await images.image(),
    ];

    const planned = await a.command<CollectedGarbage>("gc", "dryRun");
    assert.deepEqual([planned.manifests, planned.blobs], [4, 7]);
    assert.deepEqual(await a.command("gc"), planned);
    assert.equal(await images.has(old), false);
    const finished = await images.image("2", [base, uploaded, await images.blob(pendingUpload)]);
    for (const each of [used, tagged, signature, platform, finished]) assert.ok(await images.has(each));
  },
);

test("the daily garbage collection keeps untagged images for a week", { skip }, async (context) => {
  const site = await startSite(context);
  const { images, ...a } = await site.node("a");
  await a.enable();
  const [untagged, abandoned] = [await images.image(), await images.blob()];
  const [replaced, configured] = [await images.image("1"), await images.image()];
  const versions = [
    { name: "v1", served: true, storage: true, schema: { openAPIV3Schema: { type: "object" } } },
  ];
  await site.client.create(resources.customResourceDefinitions, {
    metadata: { name: "tasks.a.example" },
    spec: { group: "a.example", scope: "Cluster", names: { kind: "Task", plural: "tasks" }, versions },
  });
  const metadata = { name: "a", annotations: { image: `app@${configured.digest}` } };
  const tasks = { group: "a.example", version: "v1", plural: "tasks" };
  await waitFor("the CRD", () =>
    site.client.create(tasks, { apiVersion: "a.example/v1", kind: "Task", metadata }),
  );
  site.clock.leap(1);
  await waitFor("the first collection", async () => !(await images.has(abandoned)));
  await a.command("gc", "dryRun");
  assert.ok(await images.has(untagged));
  await a.command("untag", "image=team/app:1");
  site.clock.leap(6.5);
  await waitFor("the second collection", async () => !(await images.has(untagged)));
  await a.command("gc", "dryRun");
  assert.deepEqual([await images.has(replaced), await images.has(configured)], [true, true]);
  await site.client.delete(tasks, undefined, "a");
  await a.command("gc");
  assert.deepEqual(await json(await images.api.sendOrThrow("GET", "/v2/_catalog")), { repositories: [] });
});

test(
  "a layer that would fill the disk is rejected, and its space is reclaimed",
  { skip },
  async (context) => {
    const { images, ...a } = await (await startSite(context)).node("a");
    await a.enable();
    const image = await images.image("1");
    const mebibyte = Buffer.alloc(1 << 20);
    const body = Readable.from(Array.from({ length: 64 }, () => mebibyte));
    await assert.rejects(images.api.sendOrThrow("PATCH", await images.upload(), { body }), /disk is full/);
    await assert.rejects(images.image("2"), /disk is full/);
    assert.ok(await images.has(image));
    await a.command("gc");
    assert.ok(await images.has(await images.image("2")));
    await a.stop();
    await assert.rejects(
      must("sh", ["-c", 'mount -o remount,size=1m "$0"; cat /dev/zero >"$0/all"', `${a.dir}/..`]),
      /No space/,
    );
    await a.enable();
    assert.ok(await images.has(image));
  },
);

test("a port that is in use is reported, and bound once it is free", { skip }, async (context) => {
  const site = await startSite(context);
  const a = await site.node("a");
  const spec = { type: "NodePort", ports: [{ port: 80, nodePort: 32000 }] };
  await site.client.create(resources.services, { metadata: { namespace: "default", name: "shop" }, spec });
  await assert.rejects(a.enable(), /NodePort of Service default\/shop/);
  await site.client.delete(resources.services, "default", "shop");
  let free = await listen(createServer(), "127.0.0.2");
  context.after(() => free());
  await assert.rejects(a.enable(), /port 32000 \(registry\) is already in use/);
  free();
  await a.enable();
  await a.stop();
  free = await listen(createServer(), "127.0.0.2");
  await a.enable();
  assert.match(a.report(), /"error":"on a: port 32000/);
  free();
  await waitFor("the registry", () => a.report().startsWith('{"notes":'));
});

test("the standby replicates pushes and removals, but not the loss of a disk", { skip }, async (context) => {
  const site = await startSite(context);
  const [a, b, c] = [await site.node("a"), await site.node("b"), await site.node("c")];
  await a.enable();
  const old = await a.images.image("1");
  const broken = await a.images.multiArch("broken");
  (await a.images.api.sendOrThrow("DELETE", `/v2/team/app/manifests/${broken.parts?.[0]?.digest}`)).resume();
  await b.enable();
  await c.enable();
  await waitFor("the copy", () => a.report().includes("b has a copy"));
  assert.ok(await b.images.has(old, "1"));
  await assert.rejects(b.images.image("2"), /read-only copy of the registry: push to a/);
  const image = await a.images.multiArch("1");
  await c.command("gc");
  await waitFor("the changes", async () => (await b.images.has(image, "1")) && !(await b.images.has(old)));

  await a.stop();
  await assert.rejects(c.command("move"), /on a is unreachable.*move." on b, which has all/);
  rmSync(a.dir, { recursive: true });
  await a.enable();
  const later = await a.images.image("2");
  assert.equal((await b.command("move")).primary, "b");
  assert.equal((await c.command("move")).primary, "c");
  assert.ok((await c.images.has(image, "1")) && (await c.images.has(later, "2")));

  await c.stop();
  assert.equal((await b.command("move", "force")).primary, "b");
  const last = await b.images.image("3");
  await waitFor("a new standby", () => a.images.has(last, "3"));
});

test("a failover loses no acknowledged push, unless it is forced", { skip }, async (context) => {
  const site = await startSite(context);
  const [a, b] = [await site.node("a"), await site.node("b")];
  await a.enable();
  await b.enable();
  await waitFor("the copy", () => a.report().includes("b has a copy"));
  const first = await a.images.image("1");
  await a.stop();
  await b.command("move");
  assert.ok(await b.images.has(first, "1"));

  // A push waits for a standby that has stopped, and so does a client that only checks for the manifest.
  await a.enable();
  await waitFor("the copy", () => b.report().includes("a has a copy"));
  await a.stop();
  let acknowledged = 0;
  const push = b.images.image("2").finally(() => acknowledged++);
  await waitFor("the stored manifest", async () =>
    (await b.images.api.find("GET", "/v2/team/app/manifests/2"))?.resume(),
  );
  const check = b.images.api.find("HEAD", "/v2/team/app/manifests/2").finally(() => acknowledged++);
  await b.images.blob();
  assert.equal(acknowledged, 0);
  await a.enable();
  assert.ok((await check)?.resume());
  assert.ok(await a.images.has(await push, "2"));

  // Without its node, pushes continue. The standby then neither takes over nor serves the previous image.
  await a.stop();
  await a.setReady(false);
  await b.images.image("1");
  await b.stop();
  await a.setReady(true);
  await a.enable();
  await assert.rejects(a.command("move"), /no other node has all images.*--force/);
  await assert.rejects(a.images.has(first, "1"), /lacks the latest pushes/);
  assert.ok(await a.images.has(first));

  await b.enable();
  await waitFor("the copy", () => b.report().includes("a has a copy"));
  await Promise.all([a.stop(), b.stop()]);
  rmSync(a.dir, { recursive: true });
  await a.enable();
  await assert.rejects(a.command("move"), /no other node has all images/);
  await a.command("move", "force");
  assert.match(a.report(), /images may be missing/);
});
