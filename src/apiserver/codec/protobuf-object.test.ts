import { test } from "node:test";
import assert from "node:assert/strict";
import { listRecordings, readRecording } from "#lib/testing/golden.test-support.ts";
import { decode, normalizeObject } from "#kube/kinds/decode.ts";
import { schemaNameOfKind } from "#kube/kinds/protobuf.ts";
import { decodeProtobufBody } from "./protobuf.ts";
import { encodeProtobuf, encodeProtobufEvent, hasProtobufForm } from "./protobuf-object.ts";

function roundTrip(object: Record<string, unknown>): Record<string, unknown> {
  return decodeProtobufBody(encodeProtobuf(object), schemaNameOfKind);
}

test("a pod with pointers, maps, quantities and times round-trips", () => {
  const pod = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: {
      name: "a",
      creationTimestamp: "2020-01-02T03:04:05Z",
      labels: { a: "b" },
      deletionGracePeriodSeconds: 0,
      managedFields: [
        { manager: "m", operation: "Update", fieldsType: "FieldsV1", fieldsV1: { "f:spec": { ".": {} } } },
      ],
    },
    spec: {
      priority: -5,
      volumes: [{ name: "v", emptyDir: { sizeLimit: "1Gi" } }],
      containers: [
        {
          name: "c",
          resources: { requests: { cpu: "100m" } },
          livenessProbe: { httpGet: { port: "http" } },
          readinessProbe: { tcpSocket: { port: 80 } },
        },
      ],
    },
    status: { startTime: "2020-01-01T00:00:00Z" },
  };
  assert.deepEqual(roundTrip(pod), pod);
});

test("microsecond times and binary Secret data round-trip", () => {
  const lease = {
    apiVersion: "coordination.k8s.io/v1",
    kind: "Lease",
    metadata: { name: "l" },
    spec: { renewTime: "2020-01-01T00:00:00.000123Z", leaseTransitions: 0 },
  };
  assert.deepEqual(roundTrip(lease), lease);
  const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "s" }, data: { k: "AAEC/w==" } };
  assert.deepEqual(roundTrip(secret), secret);
});

test("a large value is not copied for each message around it", (context) => {
  const sizeBytes = 1_000_000;
  const data = { release: Buffer.alloc(sizeBytes, 1).toString("base64") };
  const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "a" }, data, type: "Opaque" };
  const { mock } = context.mock.method(Buffer, "allocUnsafe");
  encodeProtobufEvent("ADDED", secret);
  const allocatedBytes = mock.calls.reduce((sum, call) => sum + call.arguments[0], 0);
  assert.ok(allocatedBytes < 3 * sizeBytes, `allocated ${allocatedBytes} bytes`);
  assert.deepEqual(roundTrip(secret), secret);
});

test("union fields in a CRD's schema round-trip", () => {
  const text = { type: "string", enum: ["a", "b"], default: "a" };
  const openAPIV3Schema = {
    type: "object",
    properties: {
      one: { type: "array", items: text, maxItems: 3 },
      two: { type: "array", items: [text, { type: "integer", minimum: 0.5 }] },
      open: { type: "object", additionalProperties: text },
      any: { type: "object", additionalProperties: true, default: { a: [1, null] } },
      none: { type: "object", additionalProperties: false },
      port: { "x-kubernetes-int-or-string": true },
      dependent: { dependencies: { a: ["b"], c: { type: "string" } } },
    },
    "x-kubernetes-validations": [{ rule: "self.port > 1", message: "m", optionalOldSelf: false }],
  };
  const crd = {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: "things.example.com" },
    spec: { group: "example.com", versions: [{ name: "v1", schema: { openAPIV3Schema } }] },
  };
  assert.deepEqual(roundTrip(crd), crd);
});

test("a watch event is prefixed with its length", () => {
  const object = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "a" } };
  const frame = encodeProtobufEvent("ADDED", object);
  assert.equal(frame.readUInt32BE(0), frame.length - 4);
  assert.ok(frame.includes(encodeProtobuf(object)));
});

test("every recorded object round-trips through protobuf", () => {
  let count = 0;
  for (const file of ["api/crud/", "api/formats/", "api/validation/"].flatMap(listRecordings)) {
    const scenario = JSON.parse(readRecording(file)) as {
      objects?: Record<string, Record<string, unknown>>;
      steps: { request: { body?: Record<string, unknown> } }[];
    };
    const bodies = scenario.steps.flatMap(({ request }) =>
      request.body === undefined ? [] : [request.body],
    );
    for (const body of [...bodies, ...Object.values(scenario.objects ?? {})]) {
      const { apiVersion, kind } = body;
      const name = schemaNameOfKind(String(apiVersion), String(kind));
      if (name === undefined || !hasProtobufForm(String(apiVersion), String(kind))) continue;
      const decoded = decode(name, body);
      if (decoded.errors.length > 0) continue;
      const object = normalizeObject(name, decoded.object);
      const back = decode(name, roundTrip(object)).object;
      assert.deepEqual(normalizeObject(name, back), object, `${file} ${String(kind)}`);
      count += 1;
    }
  }
  assert.ok(count > 50, `${count} objects`);
});
