/** Fuzzes the HPACK decoder, with Node's nghttp2 as the reference. The sessions run in memory. */
import assert from "node:assert/strict";
import { once } from "node:events";
import http2 from "node:http2";
import type { Socket } from "node:net";
import { duplexPair } from "node:stream";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { anyBytes, fuzzOptions, mutated } from "#lib/testing/fuzz.test-support.ts";
import { clientMagic, complete, indexedField, ping, request } from "./client.test-support.ts";
import { errorCodes, Http2Error } from "./error.ts";
import { FrameReader, frameTypes, settingsFrame } from "./frames.ts";
import { HeaderDecoder } from "./header-decoder.ts";
import { encodeHeaders } from "./header-encoder.ts";
import { serveSocket } from "./serve-socket.ts";

const name = fc.oneof(
  fc.constantFrom("accept", "user-agent", "authorization", "x-a"),
  fc.stringMatching(/^x-[a-z0-9_.-]{1,12}$/),
);
/** A run of a letter with a short code makes nghttp2 choose Huffman coding, and a long run evicts table entries. */
const value = fc
  .tuple(
    fc.oneof(fc.constant(""), fc.string(), fc.string({ unit: "grapheme" })),
    fc.constantFrom(1, 200, 1500),
  )
  .map(([text, count]) => `a${text}${"e".repeat(count)}`);
/** Node represents each octet of a header as one character. */
const octets = (text: string) => Buffer.from(text).toString("latin1");

test("headers survive a round trip through nghttp2's encoder and decoder", async () => {
  const requests = fc.array(fc.uniqueArray(fc.tuple(name, value), { selector: ([key]) => key }), {
    minLength: 1,
  });
  await fc.assert(
    fc.property(requests, fc.constantFrom(0, 300, 4096), async (all, maxDeflateDynamicTableSize) => {
      const [clientSide, serverSide] = duplexPair();
      serveSocket(
        serverSide as Socket,
        (stream, headers) => {
          const echoed = [...headers].filter(([key]) => !key.startsWith(":"));
          stream.respond(encodeHeaders([[":status", "200"], ...echoed]), true);
          return undefined;
        },
        { maxStreams: 10, streamWindowBytes: 1 << 16 },
      );
      const session = http2.connect("http://localhost", {
        createConnection: () => clientSide,
        maxDeflateDynamicTableSize,
      });
      try {
        for (const fields of all) {
          const sent = fields.map(([key, text]) => [key, octets(text)] as const);
          const [received] = (await once(session.request(Object.fromEntries(sent)), "response")) as [object];
          assert.deepEqual(Object.entries(received), [[":status", 200], ...sent]);
        }
      } finally {
        session.destroy();
      }
    }),
    fuzzOptions(50),
  );
});

const instruction = fc.oneof(
  fc.tuple(name, fc.stringMatching(/^[a-z]{0,9}$/)).map((field) => indexedField(...field)),
  // Table references, a reference to a name, and a Huffman-coded field from RFC 7541, C.4.3.
  fc
    .constantFrom("90", "be", "7e0161", "408825a849e95ba97d7f8925a849e95bb8e8b4bf")
    .map((hex) => Buffer.from(hex, "hex")),
);
const instructions = mutated(fc.array(instruction, { maxLength: 5 }).map((parts) => Buffer.concat(parts)));

test("the decoder and nghttp2 agree on which corrupt blocks are compression errors", async () => {
  const sizeUpdate = fc.constantFrom("", "20", "3f31", "3fe11f").map((hex) => Buffer.from(hex, "hex"));
  await fc.assert(
    fc.property(sizeUpdate, instructions, async (update, fields) => {
      const block = Buffer.concat([update, request, fields]);
      const code = await nghttp2ErrorCode(block);
      // nghttp2 may stop at a forbidden field, before it has decoded the whole block.
      fc.pre(code === errorCodes.none || code === errorCodes.compression);
      assert.equal(tryDecode(new HeaderDecoder(), block) === undefined, code === errorCodes.compression);
    }),
    fuzzOptions(300),
  );
});

test("any blocks decode to bounded, safe headers or fail with a compression error", async () => {
  await fc.assert(
    fc.property(fc.array(fc.oneof(instructions, anyBytes)), fc.nat(300), (blocks, maxBytes) => {
      const decoder = new HeaderDecoder();
      for (const block of blocks) {
        const headers = tryDecode(decoder, block, maxBytes);
        if (headers === undefined) return;
        const text = [...headers].flat().join("");
        assert.ok(text.length + 32 * headers.size <= maxBytes);
        assert.ok(!["\0", "\r", "\n"].some((character) => text.includes(character)));
      }
    }),
    fuzzOptions(1000),
  );
});

function tryDecode(
  decoder: HeaderDecoder,
  block: Buffer,
  maxBytes?: number,
): Map<string, string> | undefined {
  try {
    return decoder.decode(block, maxBytes);
  } catch (error) {
    if (error instanceof Http2Error && error.kind === "compression") return undefined;
    throw error;
  }
}

/** Returns the code of the GOAWAY that the block causes, or NO_ERROR if a PING after the block is acknowledged. */
function nghttp2ErrorCode(block: Buffer): Promise<number> {
  const [clientSide, serverSide] = duplexPair();
  const session = http2.performServerHandshake(serverSide);
  // The result is read from the frames.
  session.on("error", () => undefined).on("stream", (stream) => stream.on("error", () => undefined));
  const reader = new FrameReader();
  return new Promise<number>((resolve) => {
    clientSide.on("data", (chunk: Buffer) =>
      reader.read(chunk, (type, _flag, _id, body) => {
        if (type === frameTypes.goAway) resolve(body.readUInt32BE(4));
        if (type === frameTypes.ping) resolve(errorCodes.none);
      }),
    );
    clientSide.write(Buffer.concat([clientMagic, settingsFrame([]), complete(1, block), ping]));
  }).finally(() => session.destroy());
}
