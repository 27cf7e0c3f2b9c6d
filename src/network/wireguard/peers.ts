/**
 * Compares the directory (the list of nodes and their public keys) with the WireGuard device, to compute the arguments
 * of `wg set` and the peers that this node cannot reach directly. Pure.
 */
import { joinHostPort } from "#lib/base/host-port.ts";
import { singleHostCidr } from "#kube/kinds/ip-families.ts";
import type { Directory, Entry } from "./directory.ts";
import { allowedIPsByPeer, entryOf } from "./directory.ts";
import { updateActivity } from "./peer-activity.ts";
import type { Counters, PeerActivity } from "./peer-activity.ts";
import { tunnel } from "./tunnel.ts";

export interface DevicePeer extends Counters {
  publicKey: string;
  endpoint: string | undefined;
  allowed: string[];
}

export interface MeshSnapshot {
  directory: Directory;
  /** The addresses at which this node has reached control-plane nodes, by node name. They may be public addresses. */
  entrances: Readonly<Record<string, string>>;
  device: readonly DevicePeer[];
  nowMs: number;
  monotonicMs: number;
}

interface Peer {
  entry: Entry;
  /** When the peer was last reachable, or else when it got its current key. */
  quietSinceMs: number;
  activity?: PeerActivity;
  /** When the peer was removed from the directory. */
  removedAtMs?: number;
}

/** Keepalives hold NAT mappings open, and make WireGuard keep retrying an unreachable peer. */
const keepaliveSeconds = 15;
const unreachableAfterMs = 4000;
/** Each endpoint is tried for two handshakes, which WireGuard repeats every five seconds. */
const endpointRotationMs = 11_000;
/** A removed peer is kept this long, so that a leaving node still receives the response to its request. */
const removalGraceMs = 10_000;

export class Peers {
  readonly #self: string;
  #peers = new Map<string, Peer>();
  #unreachable: string[] | undefined;

  constructor(self: string) {
    this.#self = self;
  }

  /** The sorted names of the peers that are not directly reachable. */
  get unreachable(): string[] {
    return this.#unreachable ?? [];
  }

  /** The addresses that must be routed into the tunnel. */
  get addresses(): string[] {
    return [...this.#peers.values()].flatMap(({ entry }) => entry.addresses);
  }

  /** Returns the `wg set` arguments that update the device, or none if it is up to date. */
  plan(snapshot: MeshSnapshot): string[] {
    const { directory, device, nowMs, monotonicMs } = snapshot;
    const self = entryOf(directory, this.#self);
    const before = this.#peers;
    this.#peers = this.#currentPeers(snapshot);
    const peers = [...this.#peers.values()];
    const onDevice = new Map(device.map((each) => [each.publicKey, each]));
    const findOnDevice = (entry?: Entry) => onDevice.get(entry?.publicKey ?? "");
    for (const peer of peers) {
      const counters = findOnDevice(peer.entry);
      if (counters !== undefined) peer.activity = updateActivity(peer.activity, counters, nowMs, monotonicMs);
      if (peer.activity?.isReachable) peer.quietSinceMs = monotonicMs;
    }
    // After a restart, begin with the published list, so that the relays do not change.
    const wasUnreachable = this.#unreachable ?? self?.misses ?? [];
    const isUnreachable = ({ entry, activity, quietSinceMs, removedAtMs }: Peer): boolean =>
      removedAtMs === undefined &&
      !activity?.isReachable &&
      (wasUnreachable.includes(entry.name) || monotonicMs - quietSinceMs > unreachableAfterMs);
    this.#unreachable = peers.filter(isUnreachable).map(({ entry }) => entry.name);

    const allowedIPs = allowedIPsByPeer(
      self,
      peers.map(({ entry }) => entry),
    );
    const desiredKeys = new Set(peers.map(({ entry }) => entry.publicKey));
    const removals = device
      .filter(({ publicKey }) => !desiredKeys.has(publicKey))
      .flatMap(({ publicKey }) => ["peer", publicKey, "remove"]);
    const changes = peers.flatMap((peer) => {
      const { name, publicKey } = peer.entry;
      const actual = findOnDevice(peer.entry);
      // After a key rotation, reuse the old key's endpoint, which may be a NAT mapping that the directory does not
      // list.
      const endpoint = actual
        ? nextEndpoint(peer, actual, snapshot)
        : (findOnDevice(before.get(name)?.entry)?.endpoint ?? endpointsOf(peer.entry, snapshot)[0]!);
      const allowed = allowedIPs.get(name)!.map(singleHostCidr).sort().join();
      const settings = [
        ...(endpoint === actual?.endpoint ? [] : ["endpoint", endpoint]),
        ...(allowed === actual?.allowed.toSorted().join() ? [] : ["allowed-ips", allowed]),
        ...(actual ? [] : ["persistent-keepalive", String(keepaliveSeconds)]),
      ];
      return settings.length === 0 ? [] : ["peer", publicKey!, ...settings];
    });
    return [...removals, ...changes];
  }

  /** Returns the peers in the directory's order, which is by name, followed by the recently removed ones. */
  #currentPeers({ directory, monotonicMs }: MeshSnapshot): Map<string, Peer> {
    const current = new Map<string, Peer>();
    for (const entry of directory.nodes) {
      if (entry.name === this.#self || entry.publicKey === undefined) continue;
      const known = this.#peers.get(entry.name);
      const isSame = known?.entry.publicKey === entry.publicKey && known.removedAtMs === undefined;
      current.set(entry.name, isSame ? { ...known, entry } : { entry, quietSinceMs: monotonicMs });
    }
    const inUse = new Set(directory.nodes.flatMap(({ name, addresses }) => [name, ...addresses]));
    for (const [name, peer] of this.#peers) {
      const { removedAtMs = monotonicMs } = peer;
      const isReplaced = [name, ...peer.entry.addresses].some((each) => inUse.has(each));
      if (!isReplaced && monotonicMs - removedAtMs < removalGraceMs)
        current.set(name, { ...peer, removedAtMs });
    }
    return current;
  }
}

/**
 * WireGuard tracks the source address of a reachable peer. For an unreachable peer, its known addresses are tried in
 * rotation.
 */
function nextEndpoint({ entry, quietSinceMs }: Peer, actual: DevicePeer, snapshot: MeshSnapshot): string {
  const quietMs = snapshot.monotonicMs - quietSinceMs;
  if (actual.endpoint !== undefined && quietMs < unreachableAfterMs) return actual.endpoint;
  const endpoints = endpointsOf(entry, snapshot);
  return endpoints[(Math.floor(quietMs / endpointRotationMs) + 1) % endpoints.length]!;
}

function endpointsOf({ name, addresses, endpoint }: Entry, { entrances }: MeshSnapshot): string[] {
  const hosts = [entrances[name], endpoint, addresses[0]].filter((host) => host !== undefined);
  return [...new Set(hosts)].map((host) => joinHostPort(host, tunnel.port));
}
