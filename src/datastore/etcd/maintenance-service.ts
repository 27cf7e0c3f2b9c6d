/**
 * Implements etcd's Maintenance service on a `Backend` (Trivet's key-value storage interface) and the additional
 * operations in `Maintenance`.
 */
import { createHash } from "node:crypto";
import { crc32 } from "node:zlib";
import type { Backend, KeyValue } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { wireId, writeHeader } from "./responses.ts";
import type { StreamingCall } from "#lib/http2/grpc/call.ts";
import type { Service } from "./rpc.ts";
import { encodeMessage, readIntegers, unary } from "./rpc.ts";
import type { StatusCache } from "./status-cache.ts";

/** The etcd version whose API is implemented, as reported to clients. */
export const etcdVersion = "3.5.13";
export const clusterVersion = "3.5.0";
const keysPerPage = 500;
/** The ACTIVATE action of an AlarmRequest. */
const activateAlarm = "1";
/**
 * An etcd snapshot consists of whole pages followed by a SHA-256 hash, and etcd's client checks the length accordingly.
 */
const snapshotPageBytes = 512;

export interface Maintenance {
  /** Streams a backup of the whole state in chunks. */
  backup(): AsyncIterable<Uint8Array>;
  /** Resolves once the member with this ID (16 hex digits) is the leader. */
  transferLeadership(id: string): Promise<void>;
  /** Returns this member's metrics in the Prometheus text format. */
  metrics(): Promise<string>;
}

export function maintenanceService(backend: Backend, status: StatusCache, maintenance: Maintenance): Service {
  const currentHeader = async () => status.header((await backend.status()).revision);
  return {
    Status: unary(async () => {
      const current = await backend.status();
      const header = await status.header(current.revision);
      const isLearner = current.members.find((each) => each.id === current.memberId)?.role !== "voter";
      return (out) => {
        writeHeader(out, header).text(2, etcdVersion).number(3, current.databaseBytes);
        if (current.leaderId !== undefined) out.decimal(4, wireId(current.leaderId));
        out.number(5, current.committedIndex).number(6, current.term).number(7, current.appliedIndex);
        if (!current.ready) out.text(8, "etcdserver: no leader");
        out.number(9, current.databaseBytes).flag(10, isLearner);
      };
    }),
    // The store accepts writes again as soon as space is free, so there are no alarms to activate or disarm.
    Alarm: unary(async (reader) => {
      const [action] = readIntegers(reader, 3);
      if (action === activateAlarm)
        throw new StatusError("NotImplemented", "trivet: activating alarms is not supported");
      const header = await currentHeader();
      return (out) => writeHeader(out, header);
    }),
    // This is a no-op: the store reuses the pages of deleted rows, and is never paused while it serves.
    Defragment: unary(async () => {
      const header = await currentHeader();
      return (out) => writeHeader(out, header);
    }),
    Hash: unary(async () => {
      const { hash, revision } = await hashKeys(backend, 0);
      const header = await status.header(revision);
      return (out) => writeHeader(out, header).number(2, hash);
    }),
    HashKV: unary(async (reader) => {
      const [requestedRevision] = readIntegers(reader, 1);
      const { hash, revision, hashRevision } = await hashKeys(backend, Number(requestedRevision));
      const { compactRevision } = await backend.status();
      const header = await status.header(revision);
      return (out) =>
        writeHeader(out, header).number(2, hash).number(3, compactRevision).number(4, hashRevision);
    }),
    Snapshot: {
      streaming: (call) => {
        let isClosed = false;
        return {
          async onMessage() {
            await sendSnapshot(call, () => isClosed, maintenance.backup());
            call.end();
          },
          onEnd: () => undefined,
          onClose: () => void (isClosed = true),
        };
      },
    },
    MoveLeader: unary(async (reader) => {
      const [target = "0"] = readIntegers(reader, 1);
      const id = BigInt.asUintN(64, BigInt(target)).toString(16).padStart(16, "0");
      const { members } = await backend.status();
      if (members.find((each) => each.id === id)?.role !== "voter")
        throw new StatusError("Conflict", "etcdserver: bad leader transferee");
      await maintenance.transferLeadership(id);
      const header = await currentHeader();
      return (out) => writeHeader(out, header);
    }),
  };
}

/** Hashes all keys at a revision (0 for the latest). The hash is the same on all members, but differs from etcd's. */
async function hashKeys(
  backend: Backend,
  requestedRevision: number,
): Promise<{ hash: number; revision: number; hashRevision: number }> {
  let key = "\0";
  let hashRevision = requestedRevision;
  let hash = 0;
  for (;;) {
    const page = await backend.range({
      key,
      end: "\0",
      limit: keysPerPage,
      paged: true,
      revision: hashRevision,
    });
    if (hashRevision === 0) hashRevision = page.revision;
    for (const kv of page.kvs) hash = addToHash(hash, kv);
    const last = page.kvs.at(-1);
    if (!page.more || last === undefined) return { hash, revision: page.revision, hashRevision };
    key = `${last.key}\0`;
  }
}

function addToHash(hash: number, kv: KeyValue): number {
  const { key, value, createRevision, modRevision, version, lease } = kv;
  const fields = [key.length, value.length, createRevision, modRevision, version, lease, ""].join(" ");
  return crc32(value, crc32(Buffer.from(fields + key, "latin1"), hash));
}

/**
 * Sends the backup, zero padding to a whole page, and the SHA-256 of both. Waits for a slow client, and stops if the
 * client disconnects.
 */
async function sendSnapshot(
  call: StreamingCall,
  isClosed: () => boolean,
  backup: AsyncIterable<Uint8Array>,
): Promise<void> {
  const hash = createHash("sha256");
  let sizeBytes = 0;
  for await (const chunk of backup) {
    hash.update(chunk);
    sizeBytes += chunk.length;
    call.send(encodeMessage((out) => out.data(3, chunk)));
    await call.sent();
    if (isClosed()) return;
  }
  const padding = new Uint8Array((snapshotPageBytes - (sizeBytes % snapshotPageBytes)) % snapshotPageBytes);
  hash.update(padding);
  const last = Buffer.concat([padding, hash.digest()]);
  call.send(encodeMessage((out) => out.data(3, last)));
}
