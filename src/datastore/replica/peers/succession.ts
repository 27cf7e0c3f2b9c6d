/**
 * Detects that another cluster has superseded the cluster of this replica (a node's member of the Raft datastore),
 * after a quorum recovery or a restore that takes over. The old members must then stop committing writes. They can find
 * out only from the hello (handshake message) of a member of the new cluster, so members that cannot reach it stay
 * unaware. A replica therefore queries all known peers before it starts, and discards its data as soon as it learns of
 * a successor at runtime.
 */

import { connect } from "node:tls";
import { ownCapability } from "#lib/base/capability.ts";
import { splitHostPort } from "#lib/base/host-port.ts";
import type { Random } from "#lib/base/ports.ts";
import type { ConfState, NodeId } from "#datastore/raft/types.ts";
import { supportedFormats } from "#datastore/store/format.ts";
import type { ClusterState } from "../cluster-state.ts";
import { RejoinRequiredError } from "../errors.ts";
import { clientContextOf } from "./secure-context.ts";
import { parseMemberId } from "../member-id.ts";
import { PeerConnection } from "./peer-connection.ts";
import type { MemberRecord, PeerTls } from "../types.ts";
import type { Hello, Succession } from "./peer-messages.ts";

/** Another cluster has superseded this replica's cluster, so the local data must no longer be used. */
export class ClusterSupersededError extends RejoinRequiredError {
  readonly succession: Succession;

  constructor(succession: Succession) {
    super(`this node's cluster was superseded by cluster ${succession.clusterId}; rejoining as a standby`);
    this.succession = succession;
  }
}

export function newClusterId(random: Random): string {
  return Buffer.from(random.bytes(8)).toString("hex");
}

export function singleVoterConfState(id: string): ConfState {
  return {
    voters: [parseMemberId(id)],
    learners: [],
    votersOutgoing: [],
    learnersNext: [],
    autoLeave: false,
  };
}

/**
 * Queries every peer once for a successor cluster. Resolves when a peer reports one, or when all peers have responded,
 * failed or timed out. The timeout applies to each of the three round trips (TCP, TLS and hello), so a distant peer
 * has time to respond, and a dead peer costs only one timeout.
 */
export async function querySuccessor(options: {
  peers: MemberRecord[];
  hello: Hello;
  tls: PeerTls;
  timeoutMs: number;
}): Promise<Succession | undefined> {
  const { peers, hello, tls, timeoutMs } = options;
  const abort = new AbortController();
  try {
    return await new Promise<Succession | undefined>((resolve) => {
      let pending = peers.length;
      if (pending === 0) resolve(undefined);
      for (const peer of peers) {
        void exchangeHellos(peer.address, hello, tls, timeoutMs, abort.signal).then((response) => {
          const succession = response && successionOf(response, hello.clusterId);
          pending--;
          if (succession !== undefined || pending === 0) resolve(succession);
        });
      }
    });
  } finally {
    abort.abort();
  }
}

/** Returns the information for members of superseded clusters, or undefined if this cluster supersedes none. */
export function advertisedSuccession(cluster: ClusterState | undefined): Succession | undefined {
  if (cluster?.formerIds === undefined || cluster.formerIds.length === 0) return undefined;
  const { clusterId, formerIds, members } = cluster;
  return { clusterId, formerIds, members };
}

/** Returns the successor in the hello if it supersedes the cluster with this ID. */
export function successionOf(hello: Hello, clusterId: string): Succession | undefined {
  const { successor } = hello;
  return hello.clusterId !== clusterId && successor?.formerIds.includes(clusterId) === true
    ? successor
    : undefined;
}

/** Returns the peer's hello, or undefined if the peer sends none. */
export function exchangeHellos(
  address: string,
  hello: Hello,
  tls: PeerTls,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<Hello | undefined> {
  return new Promise((resolve) => {
    const socket = connect({
      ...splitHostPort(address),
      secureContext: clientContextOf(tls),
      checkServerIdentity: () => undefined,
    });
    let timer: NodeJS.Timeout | undefined;
    const connection = new PeerConnection(
      socket,
      {
        onHello(response) {
          resolve(response);
          connection.close("query complete");
        },
        onFrame: () => undefined,
        onClose() {
          clearTimeout(timer);
          resolve(undefined);
        },
      },
      supportedFormats,
    );
    const startRoundTrip = () => {
      clearTimeout(timer);
      timer = setTimeout(() => connection.close("query timed out"), timeoutMs);
    };
    startRoundTrip();
    socket.once("connect", startRoundTrip).once("secureConnect", startRoundTrip);
    signal?.addEventListener("abort", () => connection.close("query cancelled"));
    socket.once("secureConnect", () => connection.sendHello(hello));
  });
}

export function createHello(id: NodeId, clusterId: string): Hello {
  return { version: 1, capability: ownCapability, clusterId, id, channel: "raft", formats: supportedFormats };
}
