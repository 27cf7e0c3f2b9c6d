/**
 * Instruments a datastore member's I/O interfaces (its ports: disk, store and transport) with metrics, without changing
 * their behaviour.
 */

import type { Clock, Logger } from "#lib/base/ports.ts";
import type { NodeId } from "#datastore/raft/types.ts";
import type { StateDirectory } from "#datastore/store/state-directory.ts";
import type { Store } from "#datastore/store/store.ts";
import { formatMemberId } from "../member-id.ts";
import type { ReplicaMeter } from "./meter.ts";
import type { Disk, DiskFile, PeerTransport, ReplicaPorts } from "../ports.ts";

/** Slower flushes are logged, as in etcd. */
const slowFlushMs = 1000;

export function measuredPorts(ports: ReplicaPorts, meter: ReplicaMeter): ReplicaPorts {
  const { clock, logger } = ports;
  return {
    ...ports,
    disk: measuredDisk(ports.disk, meter, clock, logger),
    state: measuredState(ports.state, meter, clock),
    transport: measuredTransport(ports.transport, meter),
  };
}

function measuredDisk(disk: Disk, meter: ReplicaMeter, clock: Clock, logger: Logger): Disk {
  return {
    list: () => disk.list(),
    open: (name) => measuredFile(disk.open(name), meter, clock, logger),
    rename: (from, to) => disk.rename(from, to),
    remove: (name) => disk.remove(name),
    flushNames: (done) => disk.flushNames(done),
  };
}

function measuredFile(file: DiskFile, meter: ReplicaMeter, clock: Clock, logger: Logger): DiskFile {
  return {
    get sizeBytes() {
      return file.sizeBytes;
    },
    read: (position, length) => file.read(position, length),
    write: (position, bytes) => file.write(position, bytes),
    close: () => file.close(),
    flush(done) {
      const startedMs = clock.monotonicMs();
      file.flush((error) => {
        const nowMs = clock.monotonicMs();
        const tookMs = nowMs - startedMs;
        meter.flushSeconds.observe(tookMs / 1000);
        meter.spans.add("flush", startedMs, nowMs);
        if (tookMs >= slowFlushMs)
          logger.warn("slow fdatasync", { tookMs: Math.round(tookMs), expectedMs: slowFlushMs });
        done(error);
      });
    },
  };
}

function measuredState(state: StateDirectory, meter: ReplicaMeter, clock: Clock): StateDirectory {
  const measured = (store: Store): Store => {
    const batch = store.batch.bind(store);
    // Store is a class and not an injected interface, so patch the instance. All writes go through `batch`.
    store.batch = (work) => {
      const startedMs = clock.monotonicMs();
      try {
        return batch(work);
      } finally {
        const nowMs = clock.monotonicMs();
        meter.commitSeconds.observe((nowMs - startedMs) / 1000);
        meter.spans.add("apply", startedMs, nowMs);
      }
    };
    return store;
  };
  return {
    open: () => measured(state.open()),
    receive: () => state.receive(),
    install(received) {
      meter.snapshotsReceived++;
      return measured(state.install(received));
    },
  };
}

function measuredTransport(transport: PeerTransport, meter: ReplicaMeter): PeerTransport {
  const countSent = (to: NodeId, frame: Uint8Array) => {
    meter.peer(formatMemberId(to)).sentBytes += frame.length;
  };
  return {
    start(events) {
      transport.start({
        onFrame(from, frame, reply) {
          meter.peer(formatMemberId(from)).receivedBytes += frame.length;
          events.onFrame(from, frame, (response) => {
            const queued = reply(response);
            if (queued) countSent(from, response);
            else meter.peer(formatMemberId(from)).sendFailures++;
            return queued;
          });
        },
        onUnreachable: (peer) => events.onUnreachable(peer),
      });
    },
    setPeers: (peers) => transport.setPeers(peers),
    isConnected: (to) => transport.isConnected(to),
    isTooOld: (peer) => transport.isTooOld?.(peer) === true,
    send(to, channel, frame) {
      const queued = transport.send(to, channel, frame);
      if (queued) countSent(to, frame);
      else meter.peer(formatMemberId(to)).sendFailures++;
      return queued;
    },
  };
}
