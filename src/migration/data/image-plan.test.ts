import assert from "node:assert/strict";
import { test } from "node:test";
import { planMigration } from "#migration/plan/planner.ts";
import { parseNodeImages, planImages } from "./image-plan.ts";

test("imported images are required, pulled ones are optional, and private or system images stay behind", () => {
  const pod = (image: string, spec = {}) => ({
    apiVersion: "v1",
    kind: "Pod",
    metadata: { namespace: "a", name: image },
    spec: { nodeName: "n2", containers: [{ image }], ...spec },
  });
  const objects = [
    ...["r.test/built:1", "r.test/retagged:1", "r.test:5000/public:1", "localhost:32000/app:1"].map((each) =>
      pod(each),
    ),
    pod("r.test/private:1", { imagePullSecrets: [{ name: "login" }] }),
  ];
  const pulledFrom = Object.entries({
    "r.test/built:1": "",
    "r.test/unused:1": "",
    "docker.io/rancher/mirrored-pause:3.6": "",
    "--help": "",
    "r.test/retagged:1": "r.test=other",
    "r.test:5000/public:1": "r.test=public",
    "r.test/private:1": "r.test=private",
    "r.test/old:1": "r.test=old",
    "localhost:32000/app:1": "localhost=app",
  });
  const images = pulledFrom.map(([name], index) => `${name} type sha256:${index} 1 MiB`).join("\n");
  const content = pulledFrom
    .map(([, from], index) => `sha256:${index}\t1kB\t${from && `containerd.io/distribution.source.${from}`}`)
    .join("\n");
  const source = { id: "id", version: "v1.34.0", enforcesRbac: true, objects };
  const found = ["n1", "n2"].flatMap((node) => parseNodeImages(node, images, content));
  assert.deepEqual(
    planImages(source, planMigration({ source }).images, found).map((each) => [
      each.name,
      each.node,
      each.isSourceOnly,
      each.isRequired,
    ]),
    [
      ["r.test/built:1", "n2", true, true],
      ["r.test/unused:1", "n1", true, false],
      ["r.test/retagged:1", "n2", true, true],
      ["r.test:5000/public:1", "n2", false, false],
      ["localhost:32000/app:1", "n2", false, false],
    ],
  );
});
