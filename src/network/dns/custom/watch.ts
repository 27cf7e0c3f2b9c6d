/** Applies coredns-custom while the cluster's settings enable it. This module is loaded once that ConfigMap exists. */
import type { Informer } from "#kube/client/types.ts";
import {
  customDnsDisabled,
  customDnsKey,
  customDnsName,
  settingsName,
  settingsNamespace,
} from "#kube/contracts/settings.ts";
import type { ConfigMap } from "#kube/kinds/types/core-v1.d.ts";
import type { Router } from "../zone.ts";
import { createRouter } from "./route.ts";
import { readCustomConfig } from "./server-blocks.ts";

export interface CustomWatchOptions {
  custom: Informer<ConfigMap>;
  clusterSettings: Informer<ConfigMap>;
  clusterDomain: string;
  report: (map: ConfigMap, problems: string[]) => void;
  onRouter: (router: Router | undefined) => void;
}

export async function followCustomConfig(options: CustomWatchOptions): Promise<void> {
  const { custom, clusterSettings, clusterDomain, report, onRouter } = options;
  let router: Router | undefined;
  const update = (): void => {
    const map = custom.get(`${settingsNamespace}/${customDnsName}`);
    const settings = clusterSettings.get(`${settingsNamespace}/${settingsName}`);
    if (map !== undefined && settings?.data?.[customDnsKey] === "on") {
      const config = readCustomConfig(map.data ?? {}, clusterDomain);
      if (router === undefined || !config.hasSyntaxError) router = createRouter(config);
      report(map, config.problems);
    } else {
      router = undefined;
      if (map !== undefined) report(map, [customDnsDisabled]);
    }
    onRouter(router);
  };
  await clusterSettings.whenSynced();
  custom.onChange(update);
  clusterSettings.onChange(update);
  update();
}
