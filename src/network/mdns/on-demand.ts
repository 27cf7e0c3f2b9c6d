/** Loads the node side of the `mdns` add-on when the add-on's Service appears. */
import type { Component } from "#lib/async/lifecycle.ts";
import { startOnDemand } from "#lib/async/on-demand.ts";
import { mdnsService, mdnsServiceKey } from "#kube/contracts/mdns-service.ts";
import type { PublisherOptions } from "./publisher.ts";

/** `networkReady` resolves when the host firewall can be opened. */
export function startMdnsOnDemand(options: PublisherOptions, networkReady: Promise<unknown>): Component {
  const { services, logger } = options;
  let canStart = false;
  const publisher = startOnDemand({
    name: "starting the mDNS responder",
    clock: options.clock,
    logger,
    isNeeded: () => canStart && services.get(mdnsServiceKey) !== undefined,
    start: async () => new (await import("./publisher.ts")).Publisher(options),
    refresh: (started) => started.trigger(),
  });
  Promise.all([services.whenSynced(), networkReady]).then(
    () => {
      canStart = true;
      publisher.trigger();
    },
    () => logger.debug("the node stopped before its mDNS responder started"),
  );
  services.onChange((current, old) => {
    if ((current ?? old)?.metadata.name === mdnsService.metadata.name) publisher.trigger();
  });
  return publisher;
}
