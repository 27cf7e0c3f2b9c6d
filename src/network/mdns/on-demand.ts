/** Loads the node side of the `mdns` add-on when the add-on's Service appears. */
import type { Component } from "#lib/async/lifecycle.ts";
import { mdnsService, mdnsServiceKey } from "#kube/contracts/mdns-service.ts";
import type { Publisher, PublisherOptions } from "./publisher.ts";

/** `networkReady` resolves when the host firewall can be opened. */
export function startMdnsOnDemand(options: PublisherOptions, networkReady: Promise<unknown>): Component {
  const { services, logger } = options;
  let publisher: Promise<Publisher> | undefined;
  let canStart = false;
  let isClosed = false;
  function sync(): void {
    if (!canStart || isClosed) return;
    if (publisher === undefined && services.get(mdnsServiceKey) === undefined) return;
    publisher ??= import("./publisher.ts").then(({ Publisher }) => new Publisher(options));
    void publisher.then((started) => started.trigger());
  }
  Promise.all([services.whenSynced(), networkReady]).then(
    () => {
      canStart = true;
      sync();
    },
    () => logger.debug("the node stopped before its mDNS responder started"),
  );
  services.onChange((current, old) => {
    if ((current ?? old)?.metadata.name === mdnsService.metadata.name) sync();
  });
  return {
    async close() {
      isClosed = true;
      await (await publisher)?.close();
    },
  };
}
