/** Watches the ConfigMaps kube-dns and coredns-custom, and reports invalid settings in events. */
import { errorMessage, isExhaustion } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { retry } from "#lib/async/wait.ts";
import { createEventRecorder } from "#kube/client/event-recorder.ts";
import { createInformer } from "#kube/client/informer.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import { customDnsName, dnsSettingsName, settingsNamespace as namespace } from "#kube/contracts/settings.ts";
import { configMaps } from "#kube/kinds/resources.ts";
import type { ConfigMap } from "#kube/kinds/resources.ts";
import { SavedSettings } from "./saved-settings.ts";
import type { ConfigMapData } from "./saved-settings.ts";
import { noSettings, readSettings } from "./settings.ts";
import type { DnsSettings } from "./settings.ts";
import type { Router } from "./zone.ts";

export interface SettingsWatchOptions {
  client: Client;
  nodeName: string;
  clusterDomain: string;
  settingsFile?: string | undefined;
  clock: Clock;
  logger: Logger;
}

type Apply = (data: ConfigMapData | undefined) => string[] | Promise<string[]>;

const problemsShownMax = 5;
/** Names outside the cluster must also resolve while the API is down. */
const readTimeoutMs = 10_000;

/** `isSettled` returns true once the settings have been applied, or the saved ones if reading has taken too long. */
export function watchSettings(
  { client, nodeName, clusterDomain, settingsFile, clock, logger }: SettingsWatchOptions,
  onSettings: (settings: DnsSettings) => void,
  onRouter: (router: Router | undefined) => void,
): { isSettled(): boolean; stop(): void } {
  const saved = new SavedSettings(settingsFile, logger);
  const deadlineMs = saved.isReadable ? clock.monotonicMs() + readTimeoutMs : Infinity;
  const recorder = createEventRecorder({ client, clock, logger, component: "kube-dns", host: nodeName });
  const report = ({ metadata: { name, uid } }: ConfigMap, problems: string[]): void => {
    if (problems.length === 0) return;
    const target = { apiVersion: "v1", kind: "ConfigMap", namespace, name, uid };
    recorder.event(target, "Warning", "InvalidSetting", problems.slice(0, problemsShownMax).join("; "));
  };

  let queue = Promise.resolve();
  let pending = 0;
  /** Applies the saved data, and then each version of the ConfigMap in order. `apply` returns the problems. */
  const follow = (name: string, apply: Apply): Informer<ConfigMap> => {
    const enqueue = (data: ConfigMapData | undefined, map?: ConfigMap): void => {
      pending++;
      queue = queue
        .then(() =>
          retry(async () => apply(data), {
            clock,
            timeoutMs: Infinity,
            intervalMs: 1000,
            retryOn: isExhaustion,
          }),
        )
        .then((problems) => map && report(map, problems))
        .catch((error: unknown) => logger.error(`failed to apply ${name}`, { error: errorMessage(error) }))
        .finally(() => pending--);
    };
    const fieldSelector = `metadata.name=${name}`;
    const informer = createInformer<ConfigMap>({
      client,
      clock,
      logger,
      resource: configMaps,
      namespace,
      fieldSelector,
    });
    if (saved.get(name) !== undefined) enqueue(saved.get(name));
    informer.onChange((map) => enqueue(map && (map.data ?? {}), map));
    informer.whenSynced().then(
      () => informer.list().length === 0 && enqueue(undefined),
      () => logger.debug(`the DNS server stopped before it had read ${name}`),
    );
    return informer;
  };

  let settings = noSettings;
  let router: Router | undefined;
  const informers = [
    follow(dnsSettingsName, (data) => {
      const read = readSettings(data ?? {}, settings, clusterDomain);
      onSettings((settings = read.settings));
      saved.set(dnsSettingsName, data && { ...data, ...serverKeysOf(settings) });
      return read.problems;
    }),
    follow(customDnsName, async (data) => {
      const read = data && (await import("./custom/load.ts")).loadRouter(data, router, clusterDomain);
      if (read?.router !== router) saved.set(customDnsName, data);
      onRouter((router = read?.router));
      return read?.problems ?? [];
    }),
  ];
  return {
    isSettled: () =>
      pending === 0 && (clock.monotonicMs() >= deadlineMs || informers.every(({ synced }) => synced)),
    stop: () => informers.forEach((each) => each.stop()),
  };
}

/** Returns the servers in use, which differ from the ConfigMap's after a typo. */
function serverKeysOf({ stubDomains, upstreams }: DnsSettings): ConfigMapData {
  return {
    stubDomains: JSON.stringify(Object.fromEntries(stubDomains)),
    upstreamNameservers: JSON.stringify(upstreams),
  };
}
