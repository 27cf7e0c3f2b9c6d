/**
 * Runs the node side of the `mdns` add-on: keeps a responder on each suitable interface, gives it the names, and
 * reports the outcome on the Node. Answering never waits for the API, so names fail over without a quorum too.
 */
import { hostname, networkInterfaces } from "node:os";
import { Reconciler } from "#lib/async/reconciler.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import type { HostReachability } from "#kube/contracts/host-reachability.ts";
import { mdnsServiceKey } from "#kube/contracts/mdns-service.ts";
import { localNameOfHost, reportAnnotation, tableOf } from "#kube/contracts/mdns.ts";
import type { NameTable, NodeReport } from "#kube/contracts/mdns.ts";
import { familiesIn, filterByFamily } from "#kube/kinds/ip-families.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { nodes } from "#kube/kinds/resources.ts";
import { readLinks } from "#network/load-balancer/link/devices.ts";
import { MdnsInterface } from "./interface.ts";
import type { InterfaceConfig } from "./interface.ts";
import { namesOnLink } from "./link-names.ts";
import type { Publication } from "./records.ts";

export interface PublisherOptions {
  nodeName: string;
  nodeIP: string;
  clusterCidr: string;
  client: Client;
  /** The kubelet's informer. */
  services: Informer;
  machines: HostReachability;
  /** Opens the host firewall for mDNS on exactly these devices. */
  allowMdns(devices: readonly string[]): Promise<void>;
  clock: Clock;
  logger: Logger;
}

interface DesiredInterface {
  config: InterfaceConfig;
  names: Map<string, Publication>;
}

/** The resync finds interfaces that have changed, or have lost or regained their carrier. */
const resyncMs = 2000;
const reportedConflictsMax = 100;

export class Publisher {
  readonly #options: PublisherOptions;
  readonly #reconciler: Reconciler;
  readonly #reporter: Reconciler;
  readonly #unsubscribe: () => void;
  /** Keyed by the JSON of the configuration, so that a changed interface probes all names again. */
  readonly #interfaces = new Map<string, MdnsInterface>();
  #devices: string[] = [];
  #revision = 0;
  #ownProblems: Pick<NodeReport, "conflicts" | "errors"> = { conflicts: [], errors: [] };
  #reported: string | null | undefined;

  constructor(options: PublisherOptions) {
    const { clock, logger, machines } = options;
    this.#options = options;
    this.#reconciler = new Reconciler({ name: "publishing mDNS names", clock, logger }, () =>
      this.#reconcile(),
    );
    this.#reporter = new Reconciler(
      { name: "reporting the mDNS state", clock, logger, coalesceMs: 100 },
      () => this.#report(),
    );
    this.#unsubscribe = machines.onChange(() => this.trigger());
  }

  trigger(): void {
    this.#reconciler.trigger();
  }

  async close(): Promise<void> {
    this.#unsubscribe();
    await Promise.all([this.#reconciler.close(), this.#reporter.close()]);
    await Promise.all(this.#interfaces.values().map((each) => each.close()));
  }

  async #reconcile(): Promise<number | void> {
    const { services, nodeName, clock } = this.#options;
    const service = services.get(mdnsServiceKey);
    const table = tableOf(service);
    // The deletion of the Service is newer than its last table.
    this.#revision = service ? Number(service.metadata.resourceVersion) : this.#revision + 1;
    // systemd-resolved ignores probes from its own host, so it would not defend the host's name.
    const isHostName = ({ name }: { name: string }): boolean => name === localNameOfHost(hostname());
    const names = table.names.filter((each) => !isHostName(each));
    const desired = service
      ? this.#desiredInterfaces(service, { ...table, names })
      : new Map<string, never>();
    for (const [key, open] of this.#interfaces) {
      if (desired.has(key)) continue;
      const isStillUsed = desired.values().some(({ config }) => config.device === open.device);
      if (!isStillUsed) open.responder.publish(new Map(), this.#revision);
      this.#interfaces.delete(key);
      await open.close();
    }
    // A probe proves nothing while the firewall drops the response.
    const devices = [...desired.values()].map(({ config }) => config.device);
    if (devices.join() !== this.#devices.join()) await this.#options.allowMdns(devices);
    this.#devices = devices;
    const errors: string[] = [];
    for (const [key, { config, names: linkNames }] of desired)
      try {
        const open = () => new MdnsInterface(config, clock, () => this.#reporter.trigger());
        this.#interfaces.getOrInsertComputed(key, open).responder.publish(linkNames, this.#revision);
      } catch (error) {
        errors.push(errorMessage(error));
      }
    const conflicts = table.names
      .filter(isHostName)
      .map(({ name }) => ({ name, holder: `node ${nodeName}` }));
    this.#ownProblems = { conflicts, errors };
    this.#reporter.trigger();
    if (service !== undefined) return resyncMs;
  }

  #desiredInterfaces({ metadata }: KubeObject, table: NameTable): Map<string, DesiredInterface> {
    const { nodeIP, clusterCidr, machines } = this.#options;
    const isUnreachable = (name: string): boolean => machines.reachOf(name) === "silent";
    // This lists only interfaces that have a carrier. An IPv4 address may have a label, such as "eth0:1".
    const running = Object.entries(networkInterfaces());
    const desired = new Map<string, DesiredInterface>();
    for (const link of readLinks()) {
      const [label] =
        running.find(([, own]) => own?.some(({ address }) => link.addresses.includes(address))) ?? [];
      const names = namesOnLink(table, link, { nodeIP, clusterCidr, isUnreachable });
      // An IPv6 socket is not tied to an address, and temporary addresses change.
      const addresses = familiesIn(clusterCidr).flatMap((family) =>
        filterByFamily(family, link.addresses)
          .slice(0, 1)
          .map((each) => (family === "IPv4" ? each : "::")),
      );
      if (label === undefined || names === undefined || addresses.length === 0) continue;
      const [device = ""] = label.split(":");
      const subnets = link.subnets.toSorted();
      const config = { cluster: metadata.uid ?? "", device, index: link.index, subnets, addresses };
      desired.set(JSON.stringify(config), { config, names });
    }
    return desired;
  }

  async #report(): Promise<void> {
    const { client, services, nodeName } = this.#options;
    const open = [...this.#interfaces.values()];
    const conflicts = [
      ...this.#ownProblems.conflicts,
      ...open.flatMap(({ responder }) => responder.conflicts),
    ];
    const report: NodeReport = {
      devices: open.map(({ device }) => device),
      conflicts: conflicts.slice(0, reportedConflictsMax),
      errors: [...this.#ownProblems.errors, ...open.flatMap(({ errors }) => errors)],
    };
    const value = services.get(mdnsServiceKey) === undefined ? null : JSON.stringify(report);
    if (value === this.#reported) return;
    const metadata = { annotations: { [reportAnnotation]: value } };
    await client.patch(nodes, undefined, nodeName, "merge", { metadata });
    this.#reported = value;
  }
}
