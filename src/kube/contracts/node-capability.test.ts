import assert from "node:assert/strict";
import { test } from "node:test";
import { ownCapability } from "#lib/base/capability.ts";
import { kubernetesVersion } from "#lib/base/version.ts";
import type { Node } from "#kube/kinds/types/core-v1.d.ts";
import { capabilityAnnotation, capabilityOfNode } from "./node-capability.ts";

function capabilityOf(kubeletVersion: string, advertised?: string): number | undefined {
  const annotations = advertised === undefined ? {} : { [capabilityAnnotation]: advertised };
  return capabilityOfNode({ metadata: { annotations }, status: { nodeInfo: { kubeletVersion } } } as Node);
}

test("a released node has the capability of its release, even if a rollback left a higher one on its Node", () => {
  assert.equal(capabilityOf("v1.32.13+trivet.0.1.0"), 1);
  assert.equal(capabilityOf("v1.37.0+trivet.0.5.0", String(ownCapability)), 5);
});

test("a later node has the capability that it advertises, or else this release's", () => {
  assert.equal(capabilityOf("v1.40.0+trivet.1.1.0", "99"), 99);
  for (const advertised of [undefined, "", "new"])
    assert.equal(capabilityOf(kubernetesVersion, advertised), ownCapability);
});

test("an upstream kubelet has no capability", () => {
  assert.equal(capabilityOf("v1.30.1"), undefined);
});
