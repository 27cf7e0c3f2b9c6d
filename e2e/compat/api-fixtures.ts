/**
 * Round-trips upstream's serialization fixtures, in which every field is set, through Trivet's JSON and protobuf codecs.
 *
 * Usage: node e2e/compat/api-fixtures.ts DIRECTORY (testdata/README.md describes its files)
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { encodeProtobuf } from "#apiserver/codec/protobuf-object.ts";
import { decodeProtobufBody } from "#apiserver/codec/protobuf.ts";
import { decode, normalizeObject } from "#kube/kinds/decode.ts";
import { schemaNameOfKind } from "#kube/kinds/protobuf.ts";
import { schemaNames, schemaOf } from "#kube/kinds/schemas.ts";

const directory = process.argv[2] ?? assert.fail("usage: node e2e/compat/api-fixtures.ts DIRECTORY");

/** Upstream has no fixtures for lists, for APIService, or for the shared types of apimachinery. */
const withoutFixture = /List$|\.kube-aggregator\.|\.apimachinery\./;

/** A CRD's nested schemas are empty in the fixture. Go writes their zero values, which Trivet omits. */
const hasUnsetFields = /\.CustomResourceDefinition$/;

for (const name of schemaNames.filter((each) => !withoutFixture.test(each)))
  for (const { group, version, kind } of schemaOf(name)["x-kubernetes-group-version-kind"] ?? [])
    testFixture(name, `${group || "core"}.${version}.${kind}`);

function testFixture(schemaName: string, fixture: string): void {
  const readJson = () =>
    JSON.parse(readFileSync(join(directory, `${fixture}.json`), "utf8")) as Record<string, unknown>;
  const readProtobuf = () => readFileSync(join(directory, `${fixture}.pb`));

  test(`${fixture}: JSON keeps every field, in upstream's order`, () => {
    const { object, errors, unknownFields } = decode(schemaName, readJson());
    assert.deepEqual([...errors, ...unknownFields], []);
    const stored = normalizeObject(schemaName, object);
    assert.equal(JSON.stringify(stored, undefined, 1), JSON.stringify(readJson(), undefined, 1));
  });

  test(`${fixture}: protobuf decodes to the JSON`, () => {
    assert.deepEqual(decodeProtobufBody(readProtobuf(), schemaNameOfKind), readJson());
  });

  test(`${fixture}: the JSON encodes to the protobuf`, () => {
    const encoded = Buffer.from(encodeProtobuf(readJson()));
    assert.deepEqual(decodeProtobufBody(encoded, schemaNameOfKind), readJson());
    if (!hasUnsetFields.test(fixture)) assert.deepEqual(encoded, readProtobuf());
  });
}
