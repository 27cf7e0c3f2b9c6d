/** Applies coredns-custom. This module is loaded once that ConfigMap exists. */
import type { Informer } from "#kube/client/types.ts";
import { customDnsName, settingsNamespace } from "#kube/contracts/settings.ts";
import type { ConfigMap } from "#kube/kinds/resources.ts";
import type { Router } from "../zone.ts";
import { createRouter } from "./route.ts";
import { readCustomConfig } from "./server-blocks.ts";

export interface CustomWatchOptions {
  custom: Informer<ConfigMap>;
  clusterDomain: string;
  report: (map: ConfigMap, problems: string[]) => void;
  onRouter: (router: Router | undefined) => void;
}

export function followCustomConfig(options: CustomWatchOptions): void {
  const { custom, clusterDomain, report, onRouter } = options;
  let router: Router | undefined;
  const update = (): void => {
    const map = custom.get(`${settingsNamespace}/${customDnsName}`);
    if (map !== undefined) {
      const config = readCustomConfig(map.data ?? {}, clusterDomain);
      if (router === undefined || !config.hasSyntaxError) router = createRouter(config);
      report(map, config.problems);
    } else router = undefined;
    onRouter(router);
  };
  custom.onChange(update);
  update();
}
