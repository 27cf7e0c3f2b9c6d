import assert from "node:assert/strict";
import { test } from "node:test";
import { Balancer } from "#apiserver/registry/services/balancer.ts";
import { requireLoopback } from "./loopback.ts";

test("a test cluster connects only to loopback", async () => {
  const call = (host: string) =>
    new Balancer(undefined, requireLoopback).call(
      [{ host, port: 443 }],
      { repeatable: true },
      async () => host,
    );
  for (const host of ["127.0.0.1", "localhost", "::1"]) assert.equal(await call(host), host);
  for (const host of ["10.128.0.1", "127.0.0.1.example.com", "localhost.example.com"])
    await assert.rejects(call(host), /connects only to loopback/);
});
