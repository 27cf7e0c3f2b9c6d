import assert from "node:assert/strict";
import { test } from "node:test";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { ownPortsOf } from "./own-ports.ts";

test("app containers and sidecars keep their host ports from Services, but other init containers do not", () => {
  const container = (hostPort: number) => ({ ports: [{ containerPort: 80, hostPort }] });
  const initContainers = [container(81), { ...container(82), restartPolicy: "Always" }];
  const kubelet = {
    services: new Map(),
    pods: () => [{ spec: { containers: [container(80)], initContainers } }],
  };
  const ports = ownPortsOf({} as NodeIdentity, "", kubelet as unknown as Parameters<typeof ownPortsOf>[2]);
  assert.deepEqual(ports.hostPorts(), ["80/TCP", "82/TCP"]);
});
