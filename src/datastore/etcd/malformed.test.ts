/** Fuzzes the etcd API with malformed requests. A method may fail only with a typed error. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ServiceDefinition } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { StatusError } from "#lib/base/errors.ts";
import { fuzzOptions } from "#lib/testing/fuzz.test-support.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { ProtobufError, WireReader } from "#lib/protobuf/reader.ts";
import { Proto3Writer } from "#lib/protobuf/writer.ts";
import { kvService } from "./kv-service.ts";
import { leaseService } from "./lease-service.ts";
import { readTransaction } from "./requests.ts";
import type { Service } from "./rpc.ts";
import { toStatus } from "./rpc.ts";
import { StatusCache } from "./status-cache.ts";
import { readWatchRequest } from "./watch-requests.ts";

const backend = new MemoryBackend();
const status = new StatusCache(backend, "1");
const services: Service[] = [kvService(backend, status), leaseService(backend, status)];
const methods = services.flatMap((service) => Object.entries(service));

const bytes = fc.uint8Array({ maxLength: 60 }).map((each) => Buffer.from(each));
/** Generates messages with small field numbers, whose values have the right wire type about half of the time. */
const fields = fc
  .array(fc.tuple(fc.integer({ min: 1, max: 9 }), fc.oneof(fc.nat(20), bytes)), { maxLength: 8 })
  .map((parts) => {
    const out = new Proto3Writer();
    for (const [field, value] of parts)
      if (typeof value === "number") out.number(field, value);
      else out.bytes(field, value);
    return out.finish();
  });
const nested = fc.array(fc.tuple(fc.integer({ min: 1, max: 4 }), fields)).map((parts) => {
  const out = new Proto3Writer();
  for (const [field, value] of parts) out.bytes(field, value);
  return out.finish();
});

test("every unary method returns a response or a typed error for arbitrary bytes", async () => {
  await fc.assert(
    fc.property(
      fc.constantFrom(...methods),
      fc.oneof(bytes, fields, nested),
      async ([name, method], request) => {
        if (!("unary" in method)) return;
        try {
          await method.unary(request);
        } catch (error) {
          assert.ok(
            error instanceof StatusError || error instanceof ProtobufError,
            `${name}: ${String(error)}`,
          );
          assert.ok(toStatus(error).code > 0);
        }
      },
    ),
    fuzzOptions(3000),
  );
});

test("arbitrary bytes are parsed as a watch request or rejected with a ProtobufError", async () => {
  await fc.assert(
    fc.property(fc.oneof(bytes, fields, nested), (request) => {
      try {
        readWatchRequest(new WireReader(request));
      } catch (error) {
        assert.ok(error instanceof ProtobufError, String(error));
      }
    }),
    fuzzOptions(3000),
  );
});

test("deeply nested transactions are rejected before the stack overflows", () => {
  let request: Buffer = Buffer.alloc(0);
  for (let depth = 0; depth < 1000; depth++) {
    const operation = new Proto3Writer().bytes(4, request).finish();
    request = new Proto3Writer().bytes(2, operation).finish();
  }
  assert.throws(
    () => readTransaction(new WireReader(request)),
    /transactions are nested more than 100 levels deep/,
  );
});

test("64-bit integers are encoded and decoded as the protobuf library does", async () => {
  const services = loadSync(`${import.meta.dirname}/rpc.proto`, { longs: String, defaults: true });
  const method = (services["etcdserverpb.Lease"] as ServiceDefinition)["LeaseGrant"];
  const number = fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n);
  await fc.assert(
    fc.property(number, fc.maxSafeInteger(), (id, seconds) => {
      const request = method?.requestSerialize({ ID: String(id), TTL: String(seconds) }) as Buffer;
      const reader = new WireReader(request);
      assert.ok(reader.next());
      assert.equal(reader.number(), seconds);
      assert.ok(reader.next());
      assert.equal(reader.decimal(), String(id));
      assert.equal(reader.next(), false);
      const response = new Proto3Writer().decimal(2, String(id)).number(3, seconds).finish();
      const decoded = method?.responseDeserialize(response) as { ID: string; TTL: string };
      assert.deepEqual([decoded.ID, decoded.TTL], [String(id), String(seconds)]);
    }),
  );
});
