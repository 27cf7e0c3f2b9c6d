/**
 * Monitors which other nodes are reachable, by connecting the failure detector (detector.ts) to its sockets. Pings and
 * messages use the overlay, like pod traffic. No extra port must therefore be open between hosts, and a rebooted node
 * stays unreachable until its pod network is up.
 */
import type { Clock, Logger } from "#lib/base/ports.ts";
import { withSharedTimers } from "#lib/async/shared-timers.ts";
import { systemRandom } from "#lib/async/system-clock.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import type { Peer } from "#network/overlay/compile-overlay.ts";
import { PingSocket } from "#network/kernel/ping.ts";
import { FailureDetector } from "./detector.ts";
import type { ReachabilityTracker } from "./reachability-tracker.ts";
import { openMessageSocket } from "./message-socket.ts";

export interface PeerMonitor {
  readonly tunnelIP: string;
  setPeers(peers: readonly Peer[]): void;
  close(): void;
}

/** `tunnelIP` must already be assigned to this node. */
export function startPeerMonitor(
  tunnelIP: string,
  { machines: reachability, clock, logger }: { machines: ReachabilityTracker; clock: Clock; logger: Logger },
): PeerMonitor {
  let peers = new Map<string, Peer>();
  const pings = new PingSocket(familyOf(tunnelIP));
  const messages = openMessageSocket(tunnelIP, (from, message) => detector.receive(from, message), logger);
  const detector: FailureDetector = new FailureDetector({
    self: tunnelIP,
    clock: withSharedTimers(clock),
    random: systemRandom,
    ping: (address) => pings.ping(address),
    readReplies: () => pings.readReplies(),
    send: (address, message) => messages.send(address, message),
    onReachChange: (address, reach) => reachability.setReach(peers.get(address)!, reach),
  });

  const setPeers = (desired: readonly Peer[]): void => {
    const next = new Map(desired.map((peer) => [peer.tunnelIP, peer]));
    // Discard the state of an address that was removed or now belongs to another host.
    for (const [address, { name, nodeIP }] of peers) {
      if (next.get(address)?.name === name && next.get(address)?.nodeIP === nodeIP) continue;
      peers.delete(address);
      reachability.forget(name);
    }
    detector.setHosts([...peers.keys()]);
    peers = next;
    detector.setHosts([...peers.keys()]);
  };

  return {
    tunnelIP,
    setPeers,
    close() {
      setPeers([]);
      messages.close();
      pings.close();
    },
  };
}
