/** Compares the codecs with those of @grpc/proto-loader, on random messages of every method that Trivet declares. */
import assert from "node:assert/strict";
import { globSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { ServiceDefinition } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { ProtoFile } from "./proto-file.ts";
import { parseProto } from "./proto-parser.ts";
import type { Definitions } from "./proto-parser.ts";
import { ProtobufError } from "./reader.ts";

const sources = join(import.meta.dirname, "../..");
const scalars: Record<string, fc.Arbitrary<unknown>> = {
  string: fc.string({ unit: "grapheme" }),
  bytes: fc.uint8Array().map((bytes) => Buffer.from(bytes)),
  bool: fc.boolean(),
  int32: fc.integer(),
  uint32: fc.nat(2 ** 32 - 1),
  int64: fc.oneof(fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n).map(String), fc.integer()),
  uint64: fc.bigInt(0n, 2n ** 64n - 1n).map(String),
};

function valuesOf(definitions: Definitions, scope: string, type: string, depth = 0): fc.Arbitrary<unknown> {
  if (scalars[type]) return scalars[type];
  const { messages, enums } = definitions;
  const name = [...messages.keys(), ...enums.keys()]
    .filter(
      (each) =>
        each === type.replace(/^\./, "") ||
        (each.endsWith(`.${type}`) && scope.startsWith(each.slice(0, -type.length - 1))),
    )
    .reduce((a, b) => (b.length > a.length ? b : a));
  if (enums.has(name)) return fc.constantFrom(...enums.get(name)!.keys());
  // Only the first field of each oneof is set, because the last one on the wire would win.
  const fields = (depth > 4 ? [] : messages.get(name)!).filter(
    (field, index, all) => !field.oneof || all.findIndex(({ oneof }) => oneof === field.oneof) === index,
  );
  const entries = fields.map((field) => {
    const values = valuesOf(definitions, name, field.type, depth + 1);
    if (field.label === "map")
      return [
        field.name,
        fc.dictionary(fc.stringMatching(/^[a-z]*$/), values, { maxKeys: 2, noNullPrototype: true }),
      ];
    return [field.name, field.label === "repeated" ? fc.array(values, { maxLength: 2 }) : values];
  });
  return fc.record(Object.fromEntries(entries), { requiredKeys: [], noNullPrototype: true });
}

/** The reference adds a field such as "_share_id" for each optional field. */
const comparable = (message: unknown): unknown =>
  JSON.parse(JSON.stringify(message, (key, value: unknown) => (key.startsWith("_") ? undefined : value)));

for (const file of globSync("**/*.proto", { cwd: sources }))
  test(`${file} is encoded and decoded as by the reference`, async () => {
    const path = join(sources, file);
    const options = { keepCase: true, longs: String, enums: String, defaults: true, oneofs: true };
    const [own, reference, definitions] = [
      new ProtoFile(path, options),
      loadSync(path, options),
      parseProto(path),
    ];
    for (const [qualified, rpc] of definitions.methods) {
      const [, service = "", name = ""] = /(.*)\.(.*)/.exec(qualified)!;
      const method = own.method(service, name);
      const expected = (reference[service] as ServiceDefinition)[name]!;
      assert.deepEqual([method.path, method.hasRequestStream], [expected.path, expected.requestStream]);
      for (const part of ["request", "response"] as const) {
        const [encode, decode] = [expected[`${part}Serialize`], expected[`${part}Deserialize`]];
        const property = fc.property(valuesOf(definitions, service, rpc[part]), (message) => {
          const wanted = comparable(decode(encode(message)));
          assert.deepEqual(comparable(decode(method[part].encode(message as object))), wanted);
          assert.deepEqual(comparable(method[part].decode(encode(message))), wanted);
        });
        await fc.assert(property, { numRuns: 10 });
      }
    }
  });

test("names are in camel case, large numbers saturate, and any map key is data", () => {
  const { request } = new ProtoFile(join(sources, "node/kubelet/cri/cri.proto")).method(
    "runtime.v1.RuntimeService",
    "UpdateContainerResources",
  );
  const unified = JSON.parse('{"__proto__": "a"}') as object;
  const bytes = request.encode({ containerId: "c", linux: { memoryLimitInBytes: 1e30, unified } });
  assert.partialDeepStrictEqual(request.decode(bytes), {
    containerId: "c",
    linux: { memoryLimitInBytes: "9223372036854775807", unified },
  });
  assert.throws(() => request.decode(bytes.subarray(0, -1)), ProtobufError);
});

test("syntax that the parser lacks is an error", () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-proto-"));
  const path = join(directory.path, "a.proto");
  for (const field of ["map<int32, string> a = 1", "repeated int32 a = 1 [packed = false]", "reserved 2"]) {
    writeFileSync(path, `package a; message A { ${field}; }`);
    assert.throws(() => parseProto(path), SyntaxError, field);
  }
});
