import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { HeaderDecoder } from "./header-decoder.ts";
import { encodeHeader } from "./header-encoder.ts";

/** Examples from RFC 7541, appendix C. Each list shares one decoder, because later blocks use its dynamic table. */
const examples: { settings?: string; blocks: [hex: string, headers: Record<string, string>][] }[] = [
  {
    // C.4: Huffman codes.
    blocks: [
      [
        "828684418cf1e3c2e5f23a6ba0ab90f4ff",
        { ":method": "GET", ":scheme": "http", ":path": "/", ":authority": "www.example.com" },
      ],
      [
        "828684be5886a8eb10649cbf",
        {
          ":method": "GET",
          ":scheme": "http",
          ":path": "/",
          ":authority": "www.example.com",
          "cache-control": "no-cache",
        },
      ],
      [
        "828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf",
        {
          ":method": "GET",
          ":scheme": "https",
          ":path": "/index.html",
          ":authority": "www.example.com",
          "custom-key": "custom-value",
        },
      ],
    ],
  },
  {
    // C.5, with a table of 256 bytes, so that the first entries are evicted.
    settings: "3fe101",
    blocks: [
      [
        "4803333032580770726976617465611d4d6f6e2c203231204f637420323031332032303a31333a323120474d546e1768747470733a2f2f7777772e6578616d706c652e636f6d",
        {
          ":status": "302",
          "cache-control": "private",
          date: "Mon, 21 Oct 2013 20:13:21 GMT",
          location: "https://www.example.com",
        },
      ],
      [
        "4803333037c1c0bf",
        {
          ":status": "307",
          "cache-control": "private",
          date: "Mon, 21 Oct 2013 20:13:21 GMT",
          location: "https://www.example.com",
        },
      ],
    ],
  },
];

test("the examples of RFC 7541 decode correctly", () => {
  for (const { settings = "", blocks } of examples) {
    const decoder = new HeaderDecoder();
    for (const [at, [hex, headers]] of blocks.entries()) {
      const block = Buffer.from((at === 0 ? settings : "") + hex, "hex");
      assert.deepEqual(Object.fromEntries(decoder.decode(block)), headers);
    }
  }
});

test("the encoder's output decodes to the original header", async () => {
  const name = fc.stringMatching(/^:?[a-z0-9-]{1,200}$/);
  const value = fc.oneof(fc.string({ unit: "grapheme" }), fc.string({ minLength: 120, maxLength: 20_000 }));
  await fc.assert(
    fc.property(name, value, (key, text) => {
      const clean = text.replaceAll(/[\0\r\n]/g, " ");
      assert.deepEqual([...new HeaderDecoder().decode(encodeHeader(key, text))], [[key, clean]]);
    }),
  );
});

test("repeated headers are joined, and header injection is rejected", () => {
  const twice = Buffer.concat([encodeHeader("accept", "a"), encodeHeader("accept", "b")]);
  assert.equal(new HeaderDecoder().decode(twice).get("accept"), "a, b");
  const raw = (name: string, value: string) =>
    Buffer.concat([
      Buffer.from([0, name.length]),
      Buffer.from(name),
      Buffer.from([value.length]),
      Buffer.from(value),
    ]);
  for (const block of [
    raw("x", "a\r\ny: b"),
    raw("x: y", "a"),
    raw("Accept", "a"),
    raw("", "a"),
    Buffer.concat([raw(":path", "/"), raw(":path", "/other")]),
  ]) {
    const decoder = new HeaderDecoder();
    assert.ok([...decoder.decode(block).values()].every((value) => value === "/"));
    assert.ok(decoder.isMalformed);
  }
});

test("table references cannot expand beyond the size limit", () => {
  const decoder = new HeaderDecoder();
  const indexed = Buffer.concat([Buffer.from([0x40]), encodeHeader("x", "y".repeat(3000)).subarray(1)]);
  decoder.decode(indexed);
  assert.equal(decoder.decode(Buffer.alloc(1000, 0x80 | 62), 4000).get("x")?.length, 3000);
  assert.equal(decoder.sizeBytes, 3_033_000);
});
