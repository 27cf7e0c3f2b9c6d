/** Responds to the check-in of a worker or witness: registers its key, stores its report, and renews its certificate. */
import { hash } from "node:crypto";
import { agentCertificateOf } from "#cluster/pki/agent-certificates.ts";
import { servedCrossCertificates, successionOf } from "#cluster/pki/authorities.ts";
import { certificateCovers, needsRenewal, signPublicKey } from "#cluster/pki/certificates.ts";
import { credentialPrefix, credentialSchema } from "#cluster/pki/node-credentials.ts";
import type { NodeCredential } from "#cluster/pki/node-credentials.ts";
import { isBefore, positionOf } from "#cluster/pki/phases.ts";
import type { Trust } from "#cluster/pki/trust.ts";
import { witnessCertificateOf } from "#cluster/pki/witness-certificates.ts";
import { json, parseBody } from "#cluster/state/management-route.ts";
import { allowedWorkerHosts } from "#cluster/state/reserved-hosts.ts";
import type { HostDirectory, HostSources } from "#cluster/state/reserved-hosts.ts";
import { readStored, updateStored } from "#cluster/state/stored-json.ts";
import { epochOf } from "#datastore/replica/peers/revocations.ts";
import { withTimeout } from "#lib/async/wait.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpRequest, HttpResponse } from "#lib/base/http.ts";
import { equalJson } from "#lib/base/json.ts";
import { parseJson } from "#lib/base/validate.ts";
import { readRotation, requireNoRotation, writeReport } from "../records.ts";
import { identifyCaller } from "./caller.ts";
import type { Caller } from "./caller.ts";
import { envelopeSchema, signed } from "./messages.ts";
import type { CheckInResponse } from "./messages.ts";

export interface CheckInOptions extends HostSources {
  nodes: HostDirectory & { exists(name: string): Promise<boolean> };
  membership: {
    members(): Promise<{ name: string; address: string; witness?: boolean }[]>;
    hasQuorum(): Promise<boolean>;
  };
  nowMs(): number;
}

type CheckIn = CheckInOptions & { trust: Trust; caller: Caller };

const quorumTimeoutMs = 3000;
/** A replica that has missed this many of a node's renewals still accepts its certificate. */
const maxListedKeys = 5;

export async function serveCheckIn(
  options: CheckInOptions,
  trust: Trust,
  request: HttpRequest,
): Promise<HttpResponse> {
  const envelope = parseBody(envelopeSchema, request);
  const caller = identifyCaller(envelope, trust.newest);
  const { key, certificate: newestCa } = trust.newest[caller.authority];
  const response: CheckInResponse = {
    requestHash: hash("sha256", envelope.message),
    newestCa,
    succession: successionOf(trust.newest, caller.authority),
    outcome: await decide({ ...options, trust, caller }),
  };
  return json(response.outcome === "revoked" ? 401 : 200, signed("response", JSON.stringify(response), key));
}

async function decide(checkIn: CheckIn): Promise<CheckInResponse["outcome"]> {
  const { backend, membership, trust, caller } = checkIn;
  const result = (await membership.hasQuorum())
    ? await withTimeout(register(checkIn), quorumTimeoutMs)
    : undefined;
  if (result === "revoked") return result;
  // The quorum may depend on the caller. This replica may be behind, so it never reports a revocation.
  const [found] = (await backend.range({ key: credentialPrefix + caller.name, serializable: true })).kvs;
  const record = found && parseJson(credentialSchema, found.value, found.key);
  if (!(await ownsName(checkIn, record)))
    throw new StatusError(
      "ServiceUnavailable",
      "failed to check the node's key: the datastore has no quorum",
    );
  return {
    position: trust.position,
    bundle: trust.bundles[caller.authority],
    crossCertificates: servedCrossCertificates(trust.signer, caller.authority),
    certificate: await renewIfDue(checkIn, epochOf(record)),
    isConfirmed: result === "confirmed",
  };
}

/** Binds the caller's name to its current key, which revokes the former keys, and stores its report. */
async function register(checkIn: CheckIn): Promise<"confirmed" | "behind" | "revoked"> {
  const { backend, trust, caller } = checkIn;
  const [keyHash, ...formerKeyHashes] = caller.keyHashes;
  // The datastore port accepts every key that is not listed.
  const holder = caller.request.role === "witness" ? { keyHash, formerKeyHashes } : { keyHash };
  const record = await readStored(backend, credentialPrefix + caller.name, credentialSchema);
  if (!(await ownsName(checkIn, record))) return "revoked";
  if (record === undefined) await requireNoRotation(backend, trust.position);
  if (record?.keyHash !== keyHash)
    await updateStored(backend, credentialPrefix + caller.name, credentialSchema, (current) => {
      if (!equalJson(current, record)) throw new StatusError("Conflict", "the node's record has changed");
      return { ...record, ...holder, sinceMs: checkIn.nowMs() };
    });
  const { position, error } = caller.request.report;
  await writeReport(backend, caller.name, { position: positionOf(position), error });
  return isBefore(trust.position, (await readRotation(backend)) ?? trust.position) ? "behind" : "confirmed";
}

/** Without a record, only the certificate identifies the node. That suffices unless its CA is being or was replaced. */
async function ownsName(checkIn: CheckIn, record: NodeCredential | undefined): Promise<boolean> {
  const { trust, caller } = checkIn;
  if (record !== undefined) return caller.keyHashes.includes(record.keyHash ?? "");
  if (caller.generation < trust.position.generation)
    throw new StatusError(
      "Unauthorized",
      `node "${caller.name}" registered no key before the cluster's keys were rotated: remove the node and join it again`,
    );
  await requireListed(checkIn);
  return true;
}

/** A node that an administrator cannot see in `trivet status` must not outlast a rotation. */
async function requireListed({ membership, nodes, caller }: CheckIn): Promise<void> {
  const { name, request } = caller;
  const member = (await membership.members()).find((each) => each.name === name);
  const isListed = request.role === "witness" ? member?.witness : !member && (await nodes.exists(name));
  if (!isListed) throw new StatusError("NotFound", `there is no ${request.role} "${name}" in this cluster`);
}

/** Stores nothing, so a lost response is harmless. The node registers the new key at its next check-in. */
async function renewIfDue(checkIn: CheckIn, epoch: number): Promise<string | undefined> {
  const { trust, caller } = checkIn;
  const { role, address, certificate, force } = caller.request;
  const authority = trust.signer[caller.authority];
  const covers = (hosts: readonly string[]): boolean =>
    certificateCovers(certificate, authority.certificate, hosts);
  const isDue = force || needsRenewal(certificate, authority.certificate, checkIn.nowMs());
  if (!isDue && covers([address])) return undefined;
  await requireListed(checkIn);
  const contents =
    role === "worker"
      ? agentCertificateOf(caller.name, await allowedWorkerHosts(checkIn, caller.name, address))
      : witnessCertificateOf(caller.name, address, epoch);
  // The worker's address may belong to another node.
  if (!isDue && covers(contents.hosts)) return undefined;
  const units = caller.keyHashes.slice(0, maxListedKeys);
  const pem = caller.nextKey.export({ format: "pem", type: "spki" }).toString();
  return signPublicKey(authority, pem, { ...contents, units }, checkIn.nowMs());
}
