/**
 * Gateways normally share the nodes' IP addresses, where the ingress proxies listen. This file gives a dedicated
 * address to each Gateway that cannot, for example because its listeners conflict with an older Gateway's. Such a
 * Gateway gets a Service in its namespace, and the proxies listen on that Service's NodePorts. The API server therefore
 * prevents port conflicts, and any load balancer can assign the address.
 */
import * as balancing from "#kube/contracts/load-balancing.ts";
import { closedPortsAnnotation, closedPortsOf } from "#kube/contracts/closed-ports.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { storedText } from "#kube/contracts/former-settings.ts";
import { addonsName, enabledValue, settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { loadBalancerAddressesOf } from "./addresses.ts";
import type { Draft } from "./draft.ts";
import { gatewayGroup } from "./gateway-api.ts";
import type { Gateway, Listener } from "./gateway-api.ts";
import { isInternal } from "./internal-gateways.ts";
import { isImplemented } from "./listeners.ts";
import { anyHostname, coveringHostnames } from "./patterns.ts";
import { namedPorts } from "./service-object.ts";
import { keyOf, namespaceOf, Problem } from "./view.ts";
import type { Objects, View } from "./view.ts";

export interface DedicatedAddress {
  /** The desired state of the Service. */
  service: KubeObject;
  /** The NodePorts that have been allocated so far, by listener port. */
  nodePorts: ReadonlyMap<number, number>;
  addresses: string[] | Problem;
  /**
   * True if the Gateway needs a load balancer, but none assigns an address. It then has the Service's cluster IP, and is
   * also served on the node addresses (see `guest-gateways.ts`).
   */
  isGuest: boolean;
}

const labelLengthMax = 63;

export class DedicatedAddresses {
  readonly #draft: Draft;
  /** The source of the addresses that Trivet's load balancer assigns. Undefined if the load balancer is disabled. */
  readonly #source: "pool" | "nodes" | undefined;
  /**
   * For each "PORT HOSTNAME", the first Gateway on the node addresses with a listener for exactly that hostname, and
   * the first with a listener for any hostname that it covers.
   */
  readonly #shared = new Map<string, Gateway>();
  readonly #partlyShared = new Map<string, Gateway>();

  constructor(draft: Draft) {
    const dataOf = (key: string): Record<string, string> => draft.view.get("ConfigMap", key)?.data ?? {};
    const isEnabled = dataOf(`${settingsNamespace}/${addonsName}`)["loadbalancer"] === enabledValue;
    const settings = dataOf(`${settingsNamespace}/${settingsName}`);
    const hasPool = storedText(settings, clusterSettings.loadBalancerPool.key) !== undefined;
    this.#draft = draft;
    this.#source = !isEnabled ? undefined : hasPool ? "pool" : "nodes";
  }

  /** True if a Gateway may request addresses other than node addresses. */
  get acceptsCustomAddresses(): boolean {
    return this.#source !== "nodes";
  }

  /**
   * Returns the Gateway's dedicated address, or undefined if it shares the node addresses. Call this or `share` for the
   * oldest Gateway first. A Gateway keeps its load balancer address even if it no longer needs one, because DNS records
   * point to it.
   */
  assign(gateway: Gateway, requested: string[]): DedicatedAddress | undefined {
    const listeners = this.#servableListeners(gateway);
    const live = dedicatedServiceOf(this.#draft.view, gateway);
    const { labels = {}, annotations = {} } = gateway.spec.infrastructure ?? {};
    const conflict = listeners.map((each) => this.#conflictOf(each)).find(Boolean);
    const requestsService = requested.length + Object.keys({ ...labels, ...annotations }).length > 0;
    if (listeners.length === 0 || !(conflict || requestsService || loadBalancerAddressesOf(live).length > 0))
      return this.share(gateway);
    const ports = [...new Set(listeners.map(({ port }) => port))].sort((a, b) => a - b);
    const dedicated = {
      service: this.#serviceFor(gateway, ports, requested),
      nodePorts: this.#nodePortsOf(gateway, live),
      ...this.#addressesOf(gateway, live, requested),
    };
    if (dedicated.isGuest && conflict) {
      const outcome =
        "this Gateway has only a cluster IP, and the node addresses serve only the hostnames that are unique to its routes";
      const advice = "change the listeners' hostnames, or configure a load balancer pool with a free address";
      this.#draft.warn(gateway, new Problem("ClusterAddress", `${conflict}; ${outcome}: ${advice}`));
    }
    return dedicated;
  }

  share(gateway: Gateway): undefined {
    for (const { port, hostname = anyHostname } of this.#servableListeners(gateway)) {
      this.#shared.getOrInsert(`${port} ${hostname}`, gateway);
      for (const each of coveringHostnames(hostname))
        this.#partlyShared.getOrInsert(`${port} ${each}`, gateway);
    }
  }

  #servableListeners({ spec }: Gateway): Listener[] {
    return spec.listeners.filter((each) => isImplemented(each) && !this.#draft.view.isReserved(each.port));
  }

  #conflictOf({ port, protocol, hostname = anyHostname }: Listener): string | undefined {
    const isTls = protocol !== "HTTP";
    if (this.#draft.ports.get(port)?.isTls === !isTls)
      return `the nodes serve port ${port} ${isTls ? "without" : "with"} TLS`;
    const older =
      this.#partlyShared.get(`${port} ${hostname}`) ??
      coveringHostnames(hostname)
        .map((each) => this.#shared.get(`${port} ${each}`))
        .find(Boolean);
    return older && `the older Gateway ${keyOf(older)} uses the same hostnames on port ${port}`;
  }

  #serviceFor(gateway: Gateway, ports: number[], requested: string[]): KubeObject {
    const { name = "", uid = "" } = gateway.metadata;
    const { labels, annotations } = gateway.spec.infrastructure ?? {};
    return {
      apiVersion: "v1",
      kind: "Service",
      metadata: {
        namespace: namespaceOf(gateway),
        name: serviceNameOf(this.#draft.view, gateway),
        labels: {
          ...labels,
          ...(name.length <= labelLengthMax && { [`${gatewayGroup}/gateway-name`]: name }),
        },
        annotations: {
          ...annotations,
          ...(requested.length > 0 && { [balancing.requestedIpsAnnotation]: requested.join() }),
          ...(isInternal(gateway) && { [closedPortsAnnotation]: ports.join() }),
        },
        ownerReferences: [{ apiVersion: `${gatewayGroup}/v1`, kind: "Gateway", name, uid, controller: true }],
      },
      spec: {
        // A load balancer that uses the node addresses would find the ports already in use.
        type: this.#source === "nodes" || isInternal(gateway) ? "NodePort" : "LoadBalancer",
        // The Service's endpoints are its own NodePorts, so a node must not forward a connection a second time.
        externalTrafficPolicy: "Local",
        ipFamilyPolicy: "PreferDualStack",
        ports: namedPorts(ports),
        ...(requested.length === 1 && { loadBalancerIP: requested[0] }),
      },
    };
  }

  /**
   * Skips ports that are already open: users can choose NodePorts, and a cluster's NodePort range may include port 80.
   * An internal Gateway gets only the ports that its stored Service closes.
   */
  #nodePortsOf(gateway: Gateway, live: Objects["Service"] | undefined): Map<number, number> {
    const isProtected = ({ port }: { port: number }): boolean =>
      live?.spec?.type === "NodePort" && closedPortsOf(live).includes(port);
    const ports = (live?.spec?.ports ?? []).filter((each) => !isInternal(gateway) || isProtected(each));
    return new Map(
      ports.flatMap(({ port, nodePort, protocol }) =>
        protocol === "TCP" && nodePort && !this.#draft.ports.has(nodePort) ? [[port, nodePort]] : [],
      ),
    );
  }

  #addressesOf(
    gateway: Gateway,
    live: Objects["Service"] | undefined,
    requested: string[],
  ): Pick<DedicatedAddress, "addresses" | "isGuest"> {
    const assigned = loadBalancerAddressesOf(live);
    const isRejected = live !== undefined && balancing.balancerReasonOf(live) === "NoAddress";
    const pending = new Problem("AddressNotAssigned", "the Gateway's Service has no address yet");
    if (isInternal(gateway)) return { addresses: live?.spec?.clusterIPs ?? pending, isGuest: false };
    const missing = requested.filter((each) => !assigned.includes(each));
    if (missing.length > 0) {
      const rejected = new Problem(
        "AddressNotUsable",
        `the load balancer did not assign ${missing.join(", ")}`,
      );
      return { addresses: isRejected || assigned.length > 0 ? rejected : pending, isGuest: false };
    }
    if (assigned.length > 0)
      return { addresses: requested.length > 0 ? requested : assigned, isGuest: false };
    if (this.#source === "pool" && !isRejected) return { addresses: pending, isGuest: false };
    return { addresses: live?.spec?.clusterIPs ?? pending, isGuest: true };
  }
}

/** Returns the Service that was created for the Gateway, even if the Gateway no longer needs it. */
export function dedicatedServiceOf(view: View, gateway: Gateway): Objects["Service"] | undefined {
  return view.get("Service", `${namespaceOf(gateway)}/${serviceNameOf(view, gateway)}`);
}

/** The name includes a hash of the Gateway's UID, so that it cannot collide with a user's Service. */
function serviceNameOf(view: View, { metadata: { name = "", uid = "" } }: Gateway): string {
  return `gateway-${name.replaceAll(".", "-").slice(0, 40)}-${view.digest(uid).slice(0, 8)}`;
}
