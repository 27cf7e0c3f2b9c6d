/** Fuzzes gRPC's message framing through a connection and an echo method. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { anyBytes, fuzzOptions, mutated, splitEvery } from "#lib/testing/fuzz.test-support.ts";
import { dataFrame, connectedClient } from "../client.test-support.ts";
import { flags, frame, frameTypes } from "../frames.ts";
import { HeaderDecoder } from "../header-decoder.ts";
import { serveCall } from "./call.ts";
import type { Method } from "./call.ts";
import { frameMessage } from "./message-reader.ts";
import { codes } from "./status.ts";

const unary: Method = { unary: async (message) => frameMessage(message) };
const streaming: Method = {
  streaming: (call) => ({
    onMessage: async (message) => call.send(frameMessage(message)),
    onEnd: () => call.end(),
  }),
};
const compressed = (message: Buffer, flag = 1) => frameMessage(gzipSync(message)).fill(flag, 0, 1);
const messages = fc.array(fc.tuple(anyBytes, fc.boolean()), { maxLength: 4 });
const encode = (all: [Buffer, boolean][]) =>
  Buffer.concat(
    all.map(([message, isCompressed]) => (isCompressed ? compressed(message) : frameMessage(message))),
  );
const frameSize = fc.integer({ min: 1, max: 80 });

test("messages arrive intact however they are split into frames", async () => {
  await fc.assert(
    fc.property(messages, frameSize, async (all, sizeBytes) => {
      const echo = Buffer.concat(all.map(([message]) => frameMessage(message)));
      assert.deepEqual(await invoke(streaming, encode(all), sizeBytes), { code: codes.ok, echo });
      const { code } = await invoke(unary, encode(all), sizeBytes);
      assert.equal(code, all.length === 1 ? codes.ok : codes.internal);
    }),
    fuzzOptions(200),
  );
});

test("any bytes end the call with a status that does not depend on the frames", async () => {
  const expected = new Set<number>([codes.ok, codes.internal, codes.resourceExhausted, codes.unimplemented]);
  await fc.assert(
    fc.property(
      fc.constantFrom<Method>(unary, streaming),
      fc.oneof(mutated(messages.map(encode)), anyBytes),
      frameSize,
      fc.constantFrom("gzip", "identity", "other"),
      async (method, input, sizeBytes, encoding) => {
        const result = await invoke(method, input, sizeBytes, encoding);
        assert.ok(expected.has(result.code), `status ${result.code}`);
        assert.deepEqual(await invoke(method, input, 16_384, encoding), result);
      },
    ),
    fuzzOptions(500),
  );
});

test("the size limit applies to the declared length and to the decompressed message", async () => {
  for (const input of [Buffer.from("00ffffffff", "hex"), compressed(Buffer.alloc(100_000))])
    assert.equal((await invoke(unary, input, 100)).code, codes.resourceExhausted);
});

test("a compression flag other than 0 or 1 is rejected", async () => {
  assert.equal((await invoke(unary, compressed(Buffer.from("a"), 2), 100)).code, codes.internal);
});

async function invoke(
  method: Method,
  input: Buffer,
  sizeBytes: number,
  encoding = "gzip",
): Promise<{ code: number; echo: Buffer }> {
  const client = connectedClient();
  const stream = client.open(1, 0);
  stream.reader = serveCall(stream, new Map([["grpc-encoding", encoding]]), method, {
    maxMessageBytes: 1000,
    toStatus: (error) => ({ code: codes.unknown, details: String(error) }),
  });
  const frames = splitEvery(input, sizeBytes).map((chunk) => frame(frameTypes.data, 0, 1, chunk));
  const output = client.send(...frames, dataFrame(1, "", flags.endStream));
  await setImmediate();
  output.push(...client.flush());
  assert.equal(client.isClosed, false);
  const bodies = (frameType: number) =>
    output.filter(({ type }) => type === frameType).map(({ body }) => body);
  const trailers = new HeaderDecoder().decode(bodies(frameTypes.headers).at(-1)!);
  return { code: Number(trailers.get("grpc-status")), echo: Buffer.concat(bodies(frameTypes.data)) };
}
