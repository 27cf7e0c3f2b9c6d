import assert from "node:assert/strict";
import { test } from "node:test";
import { World } from "../transcript.test-support.ts";
import { servingTrustBundleController } from "./serving-trust-bundle.ts";

test("is triggered by a key rotation", () => {
  const [listeners, keys]: [(() => void)[], string[]] = [[], []];
  const onChange = (listener: () => void) => {
    listeners.push(listener);
    return () => undefined;
  };
  const rotation = { isOutdated: () => false, withholds: () => false, onChange };
  const controller = servingTrustBundleController({ rootCa: () => "", rotation });
  controller.subscribe!((key) => keys.push(key), new World());
  for (const listener of listeners) listener();
  assert.deepEqual(keys, controller.initialKeys);
});
