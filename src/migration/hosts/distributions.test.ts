import assert from "node:assert/strict";
import { test } from "node:test";
import { make, snapshot } from "#migration/plan/objects.test-support.ts";
import { planMigration } from "#migration/plan/planner.ts";
import { uncopiedPaths } from "#migration/plan/uncopied-paths.ts";
import { copyDataAnnotation } from "#migration/plan/volumes.ts";
import { removalAdvice } from "./distributions.ts";

test("the removal advice lists the data of which the uninstaller deletes the only copy", () => {
  const common = "/var/snap/microk8s/common";
  const volume = (name: string, annotations = {}) => {
    const claimRef = { namespace: "a", name, uid: `PersistentVolumeClaim a/${name}` };
    return make(
      `PersistentVolume ${name}`,
      { spec: { hostPath: { path: `${common}/${name}` }, claimRef } },
      { annotations },
    );
  };
  const mounted = [
    `${common}/inline`,
    `${common}/var/lib/kubelet/pods`,
    `${common}/run/containerd.sock`,
    "/srv",
  ];
  const source = snapshot(
    make("Node n1"),
    ...["copied", "excluded"].map((name) => make(`PersistentVolumeClaim a/${name}`, { spec: {} })),
    volume("copied"),
    volume("excluded", { [copyDataAnnotation]: "false" }),
    volume("released"),
    make("Pod a/app", { spec: { containers: [], volumes: mounted.map((path) => ({ hostPath: { path } })) } }),
  );
  const advice = removalAdvice("microk8s", true, uncopiedPaths(source, planMigration({ source })));
  assert.deepEqual(
    advice.filter((line) => line.startsWith("  /")),
    ["excluded", "inline", "released"].map((name) => `  ${common}/${name}`),
  );
  assert.doesNotMatch(removalAdvice("k3s", true, ["/srv"]).join(), /ONLY COPY/);
});
