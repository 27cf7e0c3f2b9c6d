/** Tracks the name that a cluster has in kubeconfigs. */
import { hash } from "node:crypto";
import { cachedSettings } from "#apiserver/registry/cached-settings.ts";
import { objectKey } from "#apiserver/registry/registry.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import { settingsNamespace } from "#kube/contracts/settings.ts";
import type { Component } from "#lib/async/lifecycle.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { Logger } from "#lib/base/ports.ts";

/** Calls `onName` before it resolves, after each change, and again if it throws. The API server must be ready. */
export async function watchClusterName(
  registry: ResourceRegistry,
  logger: Logger,
  onName: (name: string) => void,
): Promise<Component> {
  let applied: string | undefined;
  const loop = new Reconciler({ name: "naming the cluster", clock: systemClock, logger }, async () => {
    const name = clusterNameIn(registry);
    if (name !== undefined && name !== applied) onName(name);
    applied = name;
  });
  const subscriptions = ["configmaps", "namespaces"].map((plural) =>
    storedOf(registry.builtIn("", plural)).cache.subscribe(() => void loop.runNow()),
  );
  await loop.runNow();
  return {
    async close() {
      for (const unsubscribe of subscriptions) unsubscribe();
      await loop.close();
    },
  };
}

/** The UID of kube-system is the same on every node, and outlasts key rotations, restores and recoveries. */
function clusterNameIn(registry: ResourceRegistry): string | undefined {
  const chosen = valueIn(cachedSettings(registry), clusterSettings.clusterName);
  if (chosen !== undefined) return chosen;
  const namespaces = storedOf(registry.builtIn("", "namespaces"));
  const uid = namespaces.cache.get(objectKey(namespaces, "", settingsNamespace))?.decode().metadata.uid;
  return uid && hash("sha256", uid).slice(0, 8);
}
