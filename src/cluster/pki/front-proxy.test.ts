import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { test } from "node:test";
import { createAuthorities } from "./authorities.ts";
import { createFrontProxy } from "./front-proxy.ts";
import { settledState, trustOf } from "./trust.ts";

const dayMs = 24 * 60 * 60 * 1000;

async function newCluster() {
  const trust = trustOf(settledState(await createAuthorities()));
  return () => trust;
}

test("nodes of one cluster share the front-proxy CA, and another cluster has a different one", async () => {
  const cluster = await newCluster();
  const [first, second] = [createFrontProxy(cluster, Date.now), createFrontProxy(cluster, Date.now)];
  const published = await first.authority("");
  assert.equal(await second.authority(published), published, "the published CA is reused");
  const leaf = new X509Certificate((await second.identity()).certificate);
  const authority = new X509Certificate(published);
  assert.ok(leaf.verify(authority.publicKey));
  assert.ok(leaf.checkIssued(authority));
  assert.match(leaf.subject, /^CN=front-proxy-client$/m);
  const other = createFrontProxy(await newCluster(), Date.now);
  assert.notEqual(await other.authority(published), published);
});

test("reissues both certificates before they expire", async () => {
  let nowMs = Date.now();
  const proxy = createFrontProxy(await newCluster(), () => nowMs);
  const [published, identity] = [await proxy.authority(""), await proxy.identity()];
  assert.equal(await proxy.identity(), identity);
  nowMs += 300 * dayMs;
  assert.notEqual(await proxy.identity(), identity);
  assert.equal(await proxy.authority(published), published);
  nowMs += 3300 * dayMs;
  assert.notEqual(await proxy.authority(published), published);
});

test("a failure to issue the client certificate is not cached", async () => {
  let isFailing = false;
  const nowMs = () => (isFailing ? assert.fail("transient failure") : Date.now());
  const proxy = createFrontProxy(await newCluster(), nowMs);
  const first = proxy.identity();
  isFailing = true;
  await assert.rejects(first, /transient failure/);
  isFailing = false;
  assert.match((await proxy.identity()).certificate, /BEGIN CERTIFICATE/);
});
