/**
 * Publishes the kube-dns Service, through which tools find the cluster DNS. Every node runs a built-in DNS server and
 * holds the Service's IP, so the service proxy ignores the Service. Each node publishes its own EndpointSlice. For an
 * external CNI plugin, see shared-slice.ts.
 */
import { hasReason, ignoreReasons } from "#lib/base/errors.ts";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import type { Component } from "#lib/async/lifecycle.ts";
import type { Client, Informer, ResourceName } from "#kube/client/types.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { endpointSlices, nodes, services } from "#kube/kinds/resources.ts";

export const slices = endpointSlices;
export const namespace = "kube-system";
const manager = { label: "endpointslice.kubernetes.io/managed-by", value: "dns.trivet" };
const ports = [
  { name: "dns", port: 53, protocol: "UDP" },
  { name: "dns-tcp", port: 53, protocol: "TCP" },
];
const publishRetryMs = 5_000;

export interface PublisherOptions {
  client: Client;
  nodeName: string;
  dnsServiceIP: string;
  clock: Clock;
  logger: Logger;
}

/** Keeps this node's EndpointSlice of the kube-dns Service published. */
export function publishNodeSlice(
  options: PublisherOptions,
  informer: Informer,
  ownAddress: string,
): Component {
  const { client, clock, logger, dnsServiceIP } = options;
  let timer: Timer | undefined;
  let closed = false;
  const publish = async (): Promise<void> => {
    try {
      await ensureDnsService(client, dnsServiceIP);
      await publishEndpoint(client, options.nodeName, ownAddress);
    } catch (error) {
      if (closed) return;
      logger.warn("failed to publish the kube-dns Service, will retry", { error: String(error) });
      timer?.cancel();
      timer = clock.setTimer(publishRetryMs, () => void publish());
    }
  };
  void publish();
  const unsubscribe = informer.onChange((slice, old) => {
    // The slice is garbage-collected when the Node is deleted, but the node registers again.
    if (slice === undefined && isPublishedBy(options.nodeName, old!)) void publish();
  });

  return {
    close() {
      closed = true;
      timer?.cancel();
      unsubscribe();
    },
  };
}

/** Creates the Service if it is missing. An existing Service is left unchanged. */
export async function ensureDnsService(client: Client, dnsServiceIP: string): Promise<void> {
  await createUnlessPresent(client, services, {
    apiVersion: "v1",
    kind: "Service",
    metadata: {
      name: "kube-dns",
      namespace,
      labels: {
        "k8s-app": "kube-dns",
        "kubernetes.io/cluster-service": "true",
        "kubernetes.io/name": "CoreDNS",
      },
    },
    spec: {
      type: "ClusterIP",
      clusterIP: dnsServiceIP,
      clusterIPs: [dnsServiceIP],
      ports: ports.map((port) => ({ ...port, targetPort: port.port })),
    },
  });
}

/** Publishes this node's EndpointSlice. The Node owns the slice, so both are deleted together. */
export async function publishEndpoint(client: Client, nodeName: string, address: string): Promise<void> {
  const node = await client.get(nodes, undefined, nodeName);
  const name = sliceName(nodeName);
  const slice = dnsSlice(name, address, nodeName);
  slice.metadata.ownerReferences = [
    { apiVersion: "v1", kind: "Node", name: nodeName, uid: node.metadata.uid },
  ];
  if (await createUnlessPresent(client, slices, slice)) return;
  const { endpoints, ports: slicePorts, metadata } = slice;
  await client.patch(slices, namespace, name, "merge", {
    metadata: { ownerReferences: metadata.ownerReferences },
    endpoints,
    ports: slicePorts,
  });
}

export function dnsSlice(name: string, address: string, nodeName?: string): KubeObject {
  return {
    apiVersion: "discovery.k8s.io/v1",
    kind: "EndpointSlice",
    metadata: {
      name,
      namespace,
      labels: { "kubernetes.io/service-name": "kube-dns", [manager.label]: manager.value },
    },
    addressType: familyOf(address),
    endpoints: [
      { addresses: [address], nodeName, conditions: { ready: true, serving: true, terminating: false } },
    ],
    ports,
  };
}

export function isDnsSlice({ metadata }: KubeObject): boolean {
  return metadata.namespace === namespace && metadata.labels?.[manager.label] === manager.value;
}

function isPublishedBy(nodeName: string, { metadata }: KubeObject): boolean {
  return metadata.namespace === namespace && metadata.name === sliceName(nodeName);
}

function sliceName(nodeName: string): string {
  return `kube-dns-${nodeName}`;
}

/**
 * Returns true if it created the object. It reads first, because creating an existing Service fails with Invalid (the
 * cluster IP is already allocated) instead of AlreadyExists.
 */
export async function createUnlessPresent(
  client: Client,
  resource: ResourceName,
  object: KubeObject,
): Promise<boolean> {
  const existing = await client
    .get(resource, namespace, object.metadata.name!)
    .catch(ignoreReasons("NotFound"));
  if (existing !== undefined) return false;
  try {
    await client.create(resource, object);
    return true;
  } catch (error) {
    // Another node created it first.
    if (hasReason(error, "AlreadyExists")) return false;
    throw error;
  }
}
