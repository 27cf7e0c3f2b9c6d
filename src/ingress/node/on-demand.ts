/**
 * Defers loading the code of a node's ingress proxy until the ingress add-on is enabled. The node detects that by the
 * existence of the add-on's Service.
 */
import { existsSync } from "node:fs";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import type { Informer } from "#kube/client/types.ts";
import type { Component } from "#lib/async/lifecycle.ts";
import { startOnDemand } from "#lib/async/on-demand.ts";
import { ingressKey, ingressMetadata } from "../names.ts";
import type { ProxyManagerOptions } from "./proxy-manager.ts";

/**
 * Waits for the add-on's Service in the kubelet's Service informer. Close the result after that informer has stopped.
 * No proxy starts before `rulesReady`, because the Service rules close the ports of internal Gateways.
 */
export function startIngressOnDemand(
  options: Omit<ProxyManagerOptions, "hasService" | "clock">,
  services: Informer,
  rulesReady: Promise<unknown>,
): Component {
  const hasService = (): boolean => services.get(ingressKey) !== undefined;
  let canStart = false;
  const manager = startOnDemand({
    name: "starting the ingress proxy",
    clock,
    logger: options.logger,
    isNeeded: () => canStart && (hasService() || existsSync(options.dir)),
    start: async () =>
      new (await import("./proxy-manager.ts")).ProxyManager({ ...options, hasService, clock }),
    refresh: (started) => started.refresh(),
  });
  Promise.all([services.whenSynced(), rulesReady]).then(
    () => {
      canStart = true;
      manager.trigger();
    },
    () => options.logger.debug("the node stopped before its ingress proxy started"),
  );
  services.onChange((current, old) => {
    if ((current ?? old)?.metadata.name === ingressMetadata.name) manager.trigger();
  });
  return manager;
}
