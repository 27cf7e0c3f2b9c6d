/** Watches the ConfigMaps kube-dns and coredns-custom, and reports invalid settings in events. */
import type { Clock, Logger } from "#lib/base/ports.ts";
import { createEventRecorder } from "#kube/client/event-recorder.ts";
import { createInformer } from "#kube/client/informer.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import { customDnsName, dnsSettingsName, settingsNamespace as namespace } from "#kube/contracts/settings.ts";
import { configMaps } from "#kube/kinds/resources.ts";
import type { ConfigMap } from "#kube/kinds/resources.ts";
import { noSettings, readSettings } from "./settings.ts";
import type { DnsSettings } from "./settings.ts";
import type { Router } from "./zone.ts";

export interface SettingsWatchOptions {
  client: Client;
  nodeName: string;
  clusterDomain: string;
  clock: Clock;
  logger: Logger;
}

const problemsShownMax = 5;
/** Names outside the cluster must also resolve while the API is down. */
const readTimeoutMs = 10_000;

/** `isSettled` returns true once the settings have been applied, or have taken too long to read. */
export function watchSettings(
  { client, nodeName, clusterDomain, clock, logger }: SettingsWatchOptions,
  onSettings: (settings: DnsSettings) => void,
  onRouter: (router: Router | undefined) => void,
): { isSettled(): boolean; stop(): void } {
  const deadlineMs = clock.monotonicMs() + readTimeoutMs;
  const informers: Informer<ConfigMap>[] = [];
  const watch = (name: string): Informer<ConfigMap> => {
    const fieldSelector = `metadata.name=${name}`;
    informers.push(
      createInformer<ConfigMap>({ client, clock, logger, resource: configMaps, namespace, fieldSelector }),
    );
    return informers.at(-1)!;
  };
  const recorder = createEventRecorder({ client, clock, logger, component: "kube-dns", host: nodeName });
  const report = ({ metadata: { name, uid } }: ConfigMap, problems: string[]): void => {
    if (problems.length === 0) return;
    const target = { apiVersion: "v1", kind: "ConfigMap", namespace, name, uid };
    recorder.event(target, "Warning", "InvalidSetting", problems.slice(0, problemsShownMax).join("; "));
  };

  let current = noSettings;
  watch(dnsSettingsName).onChange((map) => {
    const { settings, problems } = readSettings(map?.data ?? {}, current, clusterDomain);
    current = settings;
    onSettings(settings);
    if (map !== undefined) report(map, problems);
  });

  let isLoadingCustom = false;
  const custom = watch(customDnsName);
  const unsubscribe = custom.onChange(() => {
    unsubscribe();
    isLoadingCustom = true;
    const options = { custom, clusterDomain, report, onRouter };
    import("./custom/watch.ts")
      .then(({ followCustomConfig }) => followCustomConfig(options))
      .then(() => (isLoadingCustom = false))
      .catch((error: unknown) => logger.error("failed to apply coredns-custom", { error: String(error) }));
  });
  return {
    isSettled: () =>
      clock.monotonicMs() >= deadlineMs || (!isLoadingCustom && informers.every(({ synced }) => synced)),
    stop: () => informers.forEach((each) => each.stop()),
  };
}
