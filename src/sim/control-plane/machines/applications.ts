/**
 * Deploys the test workloads of the pod failover simulation, and provides the administrator's actions. With fencing, a
 * node that cannot renew its Lease stops its StatefulSet pods, or is reset by its watchdog, so that they can safely
 * start elsewhere.
 */

import type { Pod } from "#node/kubelet/types.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { podFailoverSeconds } from "#kube/contracts/pod-failover.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { configMaps, deployments, nodes, pods, statefulSets } from "#kube/kinds/resources.ts";
import { template } from "../workload.ts";
import type { Machine } from "./machine.ts";
import type { Site } from "./site.ts";

/** The StatefulSet `pinned` runs only on nodes with this label. */
const pinLabel = "example.com/disk";

/** `web` and `db` have one replica per node. `patient` has its own toleration for unreachable nodes. */
export async function deploy(site: Site): Promise<void> {
  const { world, machines, layout, random } = site;
  await applyConfigMap(site, settingsName, {
    [clusterSettings.podFailover.key]: layout.podFailover ? `${podFailoverSeconds.default}s` : "off",
  });
  await setFencing(site, layout.fencing);
  await setPinLabel(site, random.pick(machines)!, true);
  const toleration = {
    key: "node.kubernetes.io/unreachable",
    operator: "Exists",
    effect: "NoExecute",
    tolerationSeconds: 60,
  };
  for (const [resource, name, replicas, podSpec] of [
    [deployments, "web", machines.length, {}],
    [deployments, "patient", 1, { tolerations: [toleration] }],
    [statefulSets, "db", machines.length, { terminationGracePeriodSeconds: 60 }],
    [statefulSets, "pinned", 1, { nodeSelector: { [pinLabel]: "yes" } }],
  ] as const) {
    const { metadata, spec } = template(name, "1");
    await world.admin.create(resource, {
      apiVersion: "apps/v1",
      kind: resource.kind,
      metadata: { name, namespace: "default" },
      spec: {
        replicas,
        selector: { matchLabels: { app: name } },
        template: { metadata, spec: { ...spec, ...podSpec } },
        ...(resource === statefulSets ? { serviceName: name, podManagementPolicy: "Parallel" } : {}),
      },
    });
  }
}

/** Returns the pods of an application that actually run on these machines. */
export function runningOn(machines: readonly Machine[], app: string): Pod[] {
  return machines
    .flatMap(({ running }) => [...running.values()])
    .filter(({ metadata }) => metadata.labels?.["app"] === app);
}

export function setFencing(site: Site, isEnabled: boolean): Promise<void> {
  return applyConfigMap(site, "trivet-addons", { fencing: isEnabled ? "enabled" : "disabled" });
}

/** Sets or removes the label. If a second node has it, `pinned` can move and is therefore subject to fencing. */
export async function setPinLabel({ world }: Site, machine: Machine, isEnabled: boolean): Promise<void> {
  machine.trace(`${isEnabled ? "gets" : "loses"} the label`);
  await world.admin.patch(nodes, undefined, machine.name, "merge", {
    metadata: { labels: { [pinLabel]: isEnabled ? "yes" : null } },
  });
}

export function isLabelled({ world }: Site, machine: Machine): boolean {
  return world.truth.get("Node", undefined, machine.name)?.metadata.labels?.[pinLabel] !== undefined;
}

/** Deletes the machine's `db` pods with their grace period, which is longer than fencing takes. */
export async function deleteUniquePods({ world }: Site, machine: Machine): Promise<void> {
  await world.admin.deleteCollection(pods, {
    namespace: "default",
    labelSelector: "app=db",
    fieldSelector: `spec.nodeName=${machine.name}`,
  });
}

async function applyConfigMap({ world }: Site, name: string, data: Record<string, string>): Promise<void> {
  world.trace(`${name}: ${JSON.stringify(data)}`);
  const object = {
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name, namespace: settingsNamespace },
    data,
  };
  await world.admin.patch(configMaps, settingsNamespace, name, "apply", object, { fieldManager: "person" });
}
