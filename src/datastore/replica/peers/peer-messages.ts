/**
 * The JSON messages between datastore members, with their schemas. Unknown fields are kept, because a later release may
 * have added them. All functions throw MalformedError. A hello is the handshake message of a connection.
 */
import * as v from "valibot";
import { parseJson } from "#lib/base/validate.ts";
import type { Schema } from "#lib/base/validate.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { StatusDetails } from "#lib/base/errors.ts";
import { isObject } from "#lib/base/json.ts";
import type { LeaseCall } from "#lib/backend/leases.ts";
import type { ClusterState } from "../cluster-state.ts";
import { confStateSchema } from "../cluster-state.ts";
import type { MemberRecord, BackupInfo } from "../types.ts";
import { MalformedError } from "#datastore/store/bytes.ts";

const text = v.string();
const nonEmpty = v.pipe(text, v.nonEmpty());
const integer = v.pipe(v.number(), v.safeInteger());
const count = v.pipe(integer, v.minValue(0));
const optionalFlag = v.exactOptional(v.boolean());
const memberId = v.pipe(text, v.regex(/^0000(?!0{12})[0-9a-f]{12}$/));
const formatRange = v.object({ min: count, max: count });

const memberFields = v.object({
  name: nonEmpty,
  address: nonEmpty,
  apiAddress: text,
  failureDomain: text,
  witness: optionalFlag,
});
const identifiedMember = v.object({ ...memberFields.entries, id: memberId });
const member = v.custom<MemberRecord>((value) => v.is(identifiedMember, value));

const cluster: v.GenericSchema<ClusterState> = v.object({
  clusterId: nonEmpty,
  members: v.array(member),
  removed: v.array(memberId),
  voters: v.exactOptional(count),
  formerIds: v.exactOptional(v.array(nonEmpty)),
  decisions: v.array(v.object({ timeMs: integer, term: count, text })),
});

const movedMemberSchema = v.object({
  id: count,
  /** host:port */
  address: nonEmpty,
});
export type MovedMember = v.InferOutput<typeof movedMemberSchema>;

/** Describes a cluster that supersedes others after a recovery or restore. */
export const successionSchema = v.object({
  clusterId: nonEmpty,
  /** The IDs of the superseded clusters. */
  formerIds: v.array(nonEmpty),
  members: v.array(member),
});
export type Succession = v.InferOutput<typeof successionSchema>;

const helloSchema = v.object({
  version: v.literal(1),
  clusterId: nonEmpty,
  id: v.pipe(integer, v.minValue(1)),
  channel: v.picklist(["raft", "bulk"]),
  /** See `lib/base/capability.ts`. Absent before capability 6. */
  capability: v.exactOptional(count),
  /** The formats that the sender supports. */
  formats: formatRange,
  /** The host:port that the sender currently listens on, which may differ from its member record. */
  address: v.exactOptional(nonEmpty),
  /** The new addresses of members that have moved. The sender may be the only node that knows them. */
  moved: v.exactOptional(v.array(movedMemberSchema)),
  /** Set in the response to a member of a superseded cluster. */
  successor: v.exactOptional(successionSchema),
  /** Random for each start, to distinguish a clone from its original. A command does not send it. */
  instance: v.exactOptional(nonEmpty),
  /** Rejects the receiver, because another instance of the same member runs at this host:port. */
  duplicateOf: v.exactOptional(nonEmpty),
  /** Rejects the receiver, because its member ID has been replaced by a newer ID. */
  replaced: v.exactOptional(v.boolean()),
  /** Whether the responder is in contact with a leader. Commands ask a witness this way. Absent before capability 5. */
  hasLeader: v.exactOptional(v.boolean()),
});
export type Hello = v.InferOutput<typeof helloSchema>;

const reportedMember = v.object({
  id: memberId,
  role: v.picklist(["voter", "standby", "spare"]),
  online: v.boolean(),
  lagEntries: integer,
  standsForApi: optionalFlag,
  replicating: v.boolean(),
  mayFail: v.boolean(),
  problem: v.optional(text),
  unreachable: v.optional(v.array(text)),
  clockOffsetSeconds: v.optional(integer),
  stateMismatch: v.optional(v.picklist(["outvoted", "undecided"])),
});

const capacity = v.object({ diskBytes: count, freeBytes: count, memoryBytes: count });

/** The report that the leader periodically sends to all members. */
const reportSchema = v.object({
  term: count,
  leader: memberId,
  revision: count,
  committedIndex: count,
  members: v.array(reportedMember),
  cluster,
  failuresToQuorumLoss: integer,
  /** The cluster's format. */
  format: count,
  /** The members' capacities as far as they are known, and the leader's usage. The previous release sends none. */
  quota: v.exactOptional(
    v.object({
      capacities: v.array(v.object({ id: memberId, capacity })),
      usage: v.object({ dataBytes: integer, memoryBytes: integer }),
    }),
  ),
});
export type LeaderReport = v.InferOutput<typeof reportSchema>;

/** The health information that a member sends to the leader, which cannot observe it directly. */
const memberHealthSchema = v.object({
  /** The members that the sender has no connection to. */
  unreachable: v.array(count),
  /** Why the sender cannot write. It is `writeProblem` everywhere else; the previous release reads this name. */
  trouble: v.optional(text),
  /** The sender's wall clock. */
  timeMs: integer,
  /** The sender's applied index, and its state checksum at that index. */
  state: v.optional(v.object({ index: count, checksum: count })),
  /** Whether the sender has found corruption in its copy. */
  isCorrupt: optionalFlag,
  capacity: v.optional(capacity),
});
export type MemberHealth = Omit<v.InferOutput<typeof memberHealthSchema>, "trouble"> & {
  writeProblem: string | undefined;
};

/** A member's term, the last entry of its log, and its configuration. See `damage/tail-guard.ts`. */
const logEndSchema = v.object({
  term: count,
  index: count,
  logTerm: count,
  commit: count,
  confState: confStateSchema,
});
export type LogEnd = v.InferOutput<typeof logEndSchema>;

const newMemberSchema = v.object({ ...memberFields.entries, id: v.exactOptional(memberId) });
export type NewMember = v.InferOutput<typeof newMemberSchema>;

export type MemberUpdate = Partial<Omit<MemberRecord, "id">>;

/** The arguments of each admin RPC. The leader executes these calls. */
export interface AdminCalls {
  addMember: [NewMember];
  updateMember: [string, MemberUpdate];
  removeMember: [string];
  checkRemoval: [string];
  replaceMember: [string, MemberRecord];
  transferLeadership: [string?];
  setVoters: [number];
}

export type AdminMethod = keyof AdminCalls;

const adminArguments: Record<AdminMethod, v.GenericSchema> = {
  addMember: v.tuple([newMemberSchema]),
  updateMember: v.tuple([memberId, v.partial(memberFields)]),
  removeMember: v.tuple([memberId]),
  checkRemoval: v.tuple([memberId]),
  replaceMember: v.tuple([memberId, member]),
  transferLeadership: v.tuple([v.nullish(memberId)]),
  setVoters: v.tuple([count]),
};

const adminMessageSchema = v.object({
  method: v.picklist(Object.keys(adminArguments) as AdminMethod[]),
  args: v.array(v.unknown()),
  /** Set if a follower has already relayed the call. A call is relayed at most once. */
  passedOn: v.exactOptional(v.boolean()),
});
export type AdminMessage = v.InferOutput<typeof adminMessageSchema>;

/** A backup request that a spare (a member without a copy of the data) proxies to another member. */
const backupRequestSchema = v.variant("method", [
  v.object({ method: v.literal("begin"), unconfirmed: v.boolean() }),
  v.object({ method: v.literal("chunk"), token: text, after: count }),
]);
export type BackupRequest = v.InferOutput<typeof backupRequestSchema>;

/** An open backup: its description, and the token for fetching its chunks. */
const openedBackupSchema = v.object({
  info: v.custom<BackupInfo>(isObject),
  token: text,
});
export type OpenedBackup = v.InferOutput<typeof openedBackupSchema>;

const leaseCallSchema = v.variant("call", [
  v.object({ call: v.literal("grant"), id: text, ttlSeconds: integer }),
  v.object({ call: v.picklist(["revoke", "renew"]), id: text }),
  v.object({ call: v.literal("inspect"), id: text, withKeys: v.boolean() }),
  v.object({ call: v.literal("list") }),
]);

export const readReport = reader(reportSchema, "leader report");
export const readLogEnd = reader(logEndSchema, "log end");
export const readProbeResponse = reader(v.object({ flushMs: count }), "probe response");
export const readLeaseCall = reader<LeaseCall>(leaseCallSchema, "lease call");
export const readBackupRequest = reader(backupRequestSchema, "backup request");
export const readOpenedBackup = reader(openedBackupSchema, "backup response");
export const readFormats = reader(formatRange, "format range");
export const readDetails = reader<StatusDetails | null>(v.nullable(v.object({})), "error details");
export const readAdminMessage = reader(
  v.pipe(
    adminMessageSchema,
    v.check(({ method, args }) => v.is(adminArguments[method], args)),
  ),
  "admin call",
);

/** A hello of another protocol version may have any other fields. Check `version` before using them. */
export function readHello(body: Uint8Array): Omit<Hello, "version"> & { version: number } {
  const hello = readPeerJson(v.object({ version: integer }), body, "hello");
  return hello.version === 1 ? readPeerJson(helloSchema, body, "hello") : (hello as Hello);
}

/** Only decodes. The caller checks the value. */
export function decodePeerJson(json: string, source: string): unknown {
  return readPeerJson(v.unknown(), json, source);
}

export function readHealth(json: string): MemberHealth {
  const { trouble, ...health } = readPeerJson(memberHealthSchema, json, "health report");
  return { ...health, writeProblem: trouble };
}

export function encodeHealth({ writeProblem, ...health }: MemberHealth): string {
  return JSON.stringify({ ...health, trouble: writeProblem });
}

function reader<T>(schema: Schema<T>, source: string): (json: string | Uint8Array) => T {
  return (json) => readPeerJson(schema, json, source);
}

function readPeerJson<T>(schema: Schema<T>, json: string | Uint8Array, source: string): T {
  try {
    return parseJson(schema, json, source);
  } catch (cause) {
    throw new MalformedError(errorMessage(cause), { cause });
  }
}
