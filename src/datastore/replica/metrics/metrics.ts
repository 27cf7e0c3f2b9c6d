/**
 * Defines the Prometheus metrics of a replica (a node's member of the Raft datastore). Metrics that etcd also has use
 * etcd's names and types, so that etcd dashboards and alerts work. All others start with `trivet_`.
 */

import { counter, gauge } from "#lib/base/exposition.ts";
import type { MetricFamily, Sample } from "#lib/base/exposition.ts";
import type { ReplicaMeter } from "./meter.ts";
import type { ScrubProgress } from "../damage/scrubber.ts";
import type { ReplicaStatus } from "../types.ts";

/** The values that are sampled at scrape time. */
export interface ReplicaSample {
  status: ReplicaStatus;
  isLeader: boolean;
  isLearner: boolean;
  keys: number;
  watchers: number;
  /** Peers that sent a frame in the last few seconds. */
  activePeers: string[];
  /** The total time that the replica thread has been busy. */
  threadActiveSeconds: number;
  scrub: ScrubProgress;
}

export function replicaFamilies(meter: ReplicaMeter, sample: ReplicaSample): MetricFamily[] {
  return [
    ...serverFamilies(meter, sample),
    ...diskFamilies(meter, sample),
    ...networkFamilies(meter, sample),
    ...trivetFamilies(meter, sample),
    ...scrubFamilies(sample),
  ];
}

function serverFamilies(meter: ReplicaMeter, sample: ReplicaSample): MetricFamily[] {
  const { status } = sample;
  return [
    gauge("etcd_server_id", "The member ID, in the server_id label.", [
      { labels: { server_id: status.memberId }, value: 1 },
    ]),
    gauge("etcd_server_has_leader", "Whether a leader is known.", status.leaderId === undefined ? 0 : 1),
    gauge("etcd_server_is_leader", "Whether this member is the leader.", sample.isLeader ? 1 : 0),
    gauge("etcd_server_is_learner", "Whether this member is a learner (standby).", sample.isLearner ? 1 : 0),
    counter("etcd_server_leader_changes_seen_total", "Number of leader changes seen.", meter.leaderChanges),
    gauge(
      "etcd_server_proposals_committed_total",
      "Index of the last committed log entry.",
      status.committedIndex,
    ),
    gauge("etcd_server_proposals_applied_total", "Index of the last applied log entry.", status.appliedIndex),
    gauge("etcd_server_proposals_pending", "Number of pending writes on this node.", meter.pendingProposals),
    counter(
      "etcd_server_proposals_failed_total",
      "Number of failed writes on this node.",
      meter.failedProposals,
    ),
    gauge("etcd_debugging_mvcc_current_revision", "Current revision of the store.", status.revision),
    gauge("etcd_debugging_mvcc_compact_revision", "Revision of the last compaction.", status.compactRevision),
    gauge("etcd_debugging_mvcc_keys_total", "Number of keys.", sample.keys),
    gauge("etcd_debugging_mvcc_watcher_total", "Number of watches on this node.", sample.watchers),
  ];
}

function diskFamilies(meter: ReplicaMeter, { status }: ReplicaSample): MetricFamily[] {
  return [
    histogram(
      "etcd_disk_wal_fsync_duration_seconds",
      "Latency of Raft log flushes.",
      meter.flushSeconds.samples(),
    ),
    histogram(
      "etcd_disk_backend_commit_duration_seconds",
      "Latency of write batches in the store.",
      meter.commitSeconds.samples(),
    ),
    gauge("etcd_mvcc_db_total_size_in_bytes", "Size of the store in bytes.", status.databaseBytes),
    gauge(
      "etcd_mvcc_db_total_size_in_use_in_bytes",
      "Size of the data without its history, in bytes.",
      status.quota?.data.usedBytes ?? 0,
    ),
    gauge(
      "etcd_server_quota_backend_bytes",
      "Size of the data at which writes that add data are refused.",
      status.quota?.data.maxBytes ?? 0,
    ),
  ];
}

function networkFamilies(meter: ReplicaMeter, { status, activePeers }: ReplicaSample): MetricFamily[] {
  const peers = [...meter.peers];
  const perPeer = (label: string, value: (peer: (typeof peers)[0][1]) => number): Sample[] =>
    peers.map(([id, peer]) => ({ labels: { [label]: id }, value: value(peer) }));
  return [
    counter(
      "etcd_network_peer_sent_bytes_total",
      "Bytes sent to each peer, before encryption.",
      perPeer("To", (peer) => peer.sentBytes),
    ),
    counter(
      "etcd_network_peer_received_bytes_total",
      "Bytes received from each peer, after decryption.",
      perPeer("From", (peer) => peer.receivedBytes),
    ),
    counter(
      "etcd_network_peer_sent_failures_total",
      "Number of frames that could not be sent to each peer.",
      perPeer("To", (peer) => peer.sendFailures),
    ),
    histogram(
      "etcd_network_peer_round_trip_time_seconds",
      "Round-trip time to the replica thread of each peer.",
      peers.flatMap(([id, peer]) => peer.roundTripSeconds.samples({ To: id })),
    ),
    gauge(
      "etcd_network_active_peers",
      "Peers that have recently sent a message.",
      activePeers.map((id) => ({ labels: { Local: status.memberId, Remote: id }, value: 1 })),
    ),
  ];
}

function trivetFamilies(meter: ReplicaMeter, { status, threadActiveSeconds }: ReplicaSample): MetricFamily[] {
  const { members } = status;
  const perMember = (value: (member: (typeof members)[0]) => number): Sample[] =>
    members.map((member) => ({ labels: { member: member.name, id: member.id }, value: value(member) }));
  const requests = [...meter.requests];
  return [
    gauge("trivet_replica_term", "Current Raft term.", status.term),
    gauge(
      "trivet_replica_member_lag_entries",
      "Number of entries that a member is behind the leader.",
      perMember(({ lagEntries }) => lagEntries).filter(({ value }) => value >= 0),
    ),
    gauge(
      "trivet_replica_member_online",
      "Whether the leader receives messages from a member.",
      perMember(({ online }) => Number(online)),
    ),
    gauge(
      "trivet_replica_member_replicating",
      "Whether a member stores what the leader sends.",
      perMember(({ replicating }) => Number(replicating ?? -1)).filter(({ value }) => value >= 0),
    ),
    gauge(
      "trivet_replica_member_flush_seconds",
      "Median duration of a member's latest log flushes, in steps of 50 ms. Absent below 50 ms.",
      perMember(({ flushMs = 0 }) => flushMs / 1000).filter(({ value }) => value > 0),
    ),
    gauge(
      "trivet_replica_member_role",
      "1 for the role that a member has.",
      members.map(({ name, id, role }) => ({ labels: { member: name, id, role }, value: 1 })),
    ),
    gauge(
      "trivet_replica_failures_to_quorum_loss",
      "Voters that may fail before writes stop; -1 when they have stopped.",
      status.failuresToQuorumLoss,
    ),
    gauge("trivet_replica_log_bytes", "Size of the log on disk.", status.logBytes),
    gauge(
      "trivet_replica_role_decision_timestamp_seconds",
      "Time of the last role change.",
      status.decisions.length === 0 ? [] : Math.max(...status.decisions.map(({ timeMs }) => timeMs)) / 1000,
    ),
    counter(
      "trivet_replica_snapshots_received_total",
      "Number of snapshots received from other members.",
      meter.snapshotsReceived,
    ),
    histogram(
      "trivet_replica_request_duration_seconds",
      "Latency of datastore requests on this node.",
      requests.flatMap(([method, { seconds }]) => seconds.samples({ method })),
    ),
    counter(
      "trivet_replica_requests_failed_total",
      "Number of failed datastore requests.",
      requests.map(([method, { failed }]) => ({ labels: { method }, value: failed })),
    ),
    counter(
      "trivet_replica_slow_requests_total",
      "Number of datastore requests that exceeded the slow request threshold.",
      requests.map(([method, { slow }]) => ({ labels: { method }, value: slow })),
    ),
    counter(
      "trivet_replica_thread_active_seconds_total",
      "Time that the replica thread was busy.",
      threadActiveSeconds,
    ),
    histogram(
      "trivet_replica_thread_delay_seconds",
      "Event loop delay of the replica thread, sampled 20 times per second.",
      meter.threadDelaySeconds.samples(),
    ),
  ];
}

function scrubFamilies({ scrub }: ReplicaSample): MetricFamily[] {
  return [
    counter("trivet_replica_scrubbed_rows_total", "Number of rows verified by the scrubber.", scrub.rows),
    counter(
      "trivet_replica_scrubbed_segments_total",
      "Number of log segments verified by the scrubber.",
      scrub.segments,
    ),
    counter("trivet_replica_scrubs_total", "Number of completed scrub passes.", scrub.passes),
    counter(
      "trivet_replica_scrub_damage_total",
      "Number of corrupt rows and log segments found. Each scrub pass counts them again.",
      scrub.corrupt,
    ),
  ];
}

function histogram(name: string, help: string, samples: Sample[]): MetricFamily {
  return { name, help, type: "histogram", samples };
}
