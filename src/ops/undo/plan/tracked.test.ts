import assert from "node:assert/strict";
import { test } from "node:test";
import { isTrackedName } from "./tracked.ts";

test("undo cannot publish a retired CA again", () => {
  const names = ["kube-root-ca.crt", "extension-apiserver-authentication", "other"];
  const isUndone = (name: string): boolean =>
    isTrackedName({ apiVersion: "v1", kind: "ConfigMap", metadata: { namespace: "kube-system", name } });
  assert.deepEqual(names.filter(isUndone), ["other"]);
});
