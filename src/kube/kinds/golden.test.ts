/** Replays the recorded exchanges against the kinds. A ratchet ensures that the number of passing steps never drops. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { listRecordings, readRecording } from "#lib/testing/golden.test-support.ts";
import { parseScenario, replay } from "./golden-replay.test-support.ts";
import ratchet from "./golden-ratchet.json" with { type: "json" };

/** Kubernetes 1.37 accepts the seLinuxChangePolicy "MountOption", and lists it among the supported values. */
const isSupersededDifference = (text: string): boolean => /seLinuxChangePolicy.*supported values/.test(text);

test("at least as many writes match the recordings as before", () => {
  const passed: Record<string, number> = {};
  for (const file of ["api/crud/", "api/validation/"].flatMap(listRecordings)) {
    const folder = file.split("/").slice(2, -1).join("/");
    const results = replay(parseScenario(readRecording(file)));
    passed[folder] =
      (passed[folder] ?? 0) + results.filter((each) => each.differences.every(isSupersededDifference)).length;
  }
  for (const [folder, minimum] of Object.entries(ratchet as Record<string, number>))
    assert.ok(
      (passed[folder] ?? 0) >= minimum,
      `${folder}: ${passed[folder]} steps pass, expected at least ${minimum}`,
    );
  if (process.env["UPDATE_GOLDEN"] === "1") {
    const sorted = JSON.stringify(passed, Object.keys(passed).sort(), 2);
    writeFileSync(join(import.meta.dirname, "golden-ratchet.json"), `${sorted}\n`);
  }
});

test("columns have the recorded names, types, formats and priorities", async () => {
  const { allKinds } = await import("./all.ts");
  const recorded = JSON.parse(readRecording("facts/table-columns.json")) as Record<
    string,
    { name: string; type: string; format: string; priority: number }[]
  >;
  const mismatches: string[] = [];
  for (const kind of allKinds) {
    const path =
      kind.group === "" ? `api/v1/${kind.plural}` : `apis/${kind.group}/${kind.version}/${kind.plural}`;
    const expected = recorded[path]?.map(
      (each) => `${each.name}:${each.type}:${each.format}:${each.priority}`,
    );
    // Kubernetes 1.37 adds columns for CRDs. The recorded ones keep their order.
    const isCompared = ({ name }: { name: string }): boolean =>
      kind.plural !== "customresourcedefinitions" || name === "Name" || name === "Created At";
    const actual = kind.columns
      .filter(isCompared)
      .map((each) => `${each.name}:${each.type}:${each.format ?? ""}:${each.priority}`);
    if (expected !== undefined && expected.join() !== actual.join()) mismatches.push(path);
  }
  assert.deepEqual(mismatches, []);
});

test("resources, verbs and subresources match the recorded discovery document", async () => {
  const { allKinds } = await import("./all.ts");
  interface Discovered {
    resource: string;
    responseKind: { kind: string };
    scope: string;
    singularResource: string;
    verbs: string[];
    shortNames?: string[];
    categories?: string[];
    subresources?: { subresource: string; verbs: string[] }[];
  }
  const document = JSON.parse(readRecording("facts/discovery-aggregated.json")) as Record<
    string,
    { items: { metadata: { name?: string }; versions: { version: string; resources: Discovered[] }[] }[] }
  >;
  let count = 0;
  for (const { items } of Object.values(document))
    for (const { metadata, versions } of items)
      for (const { version, resources } of versions)
        for (const each of resources) {
          count += 1;
          const kind = allKinds.find(
            (candidate) =>
              candidate.group === (metadata.name ?? "") &&
              candidate.version === version &&
              candidate.plural === each.resource,
          );
          assert.ok(kind, each.resource);
          assert.deepEqual(
            [
              kind.kind,
              kind.namespaced,
              kind.singular,
              kind.verbs,
              kind.shortNames ?? [],
              kind.categories ?? [],
            ],
            [
              each.responseKind.kind,
              each.scope === "Namespaced",
              each.singularResource,
              each.verbs,
              each.shortNames ?? [],
              each.categories ?? [],
            ],
          );
          assert.deepEqual(
            Object.entries(kind.subresources ?? {})
              .map(([name, { verbs }]) => [name, verbs])
              .sort(([a], [b]) => String(a).localeCompare(String(b))),
            (each.subresources ?? [])
              .map(({ subresource, verbs }) => [subresource, verbs])
              .sort(([a], [b]) => String(a).localeCompare(String(b))),
            each.resource,
          );
        }
  // The recording is of 1.36.
  const newer = [
    "clustertrustbundles",
    "devicetaintrules",
    "podcertificaterequests",
    "storageversionmigrations",
  ];
  assert.equal(allKinds.filter(({ plural }) => !newer.includes(plural)).length, count);
});
