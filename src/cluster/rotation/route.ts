/** Serves `/trivet/v1/keys` to administrators, and `/trivet/v1/keys/box` to nodes that have missed a rotation. */
import * as v from "valibot";
import { createSuccessor } from "#cluster/pki/authorities.ts";
import { fingerprint } from "#cluster/pki/certificates.ts";
import { listMachines, recordLockOuts } from "#cluster/pki/machine-records.ts";
import { isBefore, positionOf } from "#cluster/pki/phases.ts";
import { trustOf } from "#cluster/pki/trust.ts";
import { json, parseBody } from "#cluster/state/management-route.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpRequest, HttpResponse } from "#lib/base/http.ts";
import { parseJson } from "#lib/base/validate.ts";
import { recordRotation } from "./coordinator.ts";
import { deliveryFor } from "./follow.ts";
import { startRequestSchema } from "./messages.ts";
import type { Delivery, RotationStatus } from "./messages.ts";
import type { RotationOptions, StartedNode } from "./options.ts";
import { listParticipants } from "./participants.ts";
import { startBlockers } from "./plan.ts";
import { readRotation, rotationKey, rotationSchema } from "./records.ts";

export async function serveKeys(
  options: RotationOptions,
  node: StartedNode | undefined,
  request: HttpRequest,
): Promise<HttpResponse> {
  if (node === undefined) throw new StatusError("ServiceUnavailable", "the node is starting");
  if (request.method === "POST") await start(options, node, parseBody(startRequestSchema, request));
  return json(200, await status(options, node));
}

export async function serveBox(options: RotationOptions, request: HttpRequest): Promise<HttpResponse> {
  return json(200, await deliver(options, parseBody(v.object({ node: v.string() }), request).node));
}

async function status({ replica, currentPki }: RotationOptions, node: StartedNode): Promise<RotationStatus> {
  const own = currentPki.pki.trust.position;
  const stored = await readRotation(replica.backend);
  const rotation = stored !== undefined && stored.generation >= own.generation ? stored : undefined;
  const nodes = await listParticipants(replica, node.client);
  const replaced = rotation?.replaced ?? [];
  return {
    position: positionOf(rotation ?? own),
    startedMs: rotation?.startedMs,
    finishedMs: rotation?.finishedMs,
    nodes,
    secrets: (await node.clusterSecrets()).map(({ name }) => ({ name, isReplaced: replaced.includes(name) })),
    error: rotation?.error,
    blockers: startBlockers(nodes),
  };
}

async function start(
  options: RotationOptions,
  node: StartedNode,
  { generation, isImmediate }: v.InferOutput<typeof startRequestSchema>,
): Promise<void> {
  const { position, blockers } = await status(options, node);
  if (generation <= position.generation) return;
  if (position.phase !== "done" || generation !== position.generation + 1)
    throw new StatusError("Conflict", `the rotation to generation ${generation - 1} is not done`);
  if (blockers.length > 0)
    throw new StatusError("Conflict", blockers.map(({ message }) => message).join("; "));
  const { trust } = options.currentPki.pki;
  if (isBefore(trust.position, position))
    throw new StatusError("ServiceUnavailable", "this node has not finished the previous rotation");

  const generations = [trust.newest, await createSuccessor(trust.newest, options.clock.nowMs())];
  const machines = await listMachines(options.replica.backend);
  const recipients = (await listParticipants(options.replica, node.client)).flatMap(
    ({ name, role, publicKey }) =>
      role === "control-plane" && publicKey !== undefined ? [{ name, publicKey }] : [],
  );
  const next = trustOf({ position: { generation, phase: "accept", isImmediate }, generations });
  await recordRotation(options, next, recipients);
  // Another request may have started the rotation first.
  if (
    (await readRotation(options.replica.backend))?.fingerprint ===
    fingerprint(next.newest.cluster.certificate)
  )
    await recordLockOuts(options.replica.backend, machines, isImmediate);
}

/** Needs no quorum. */
async function deliver({ replica, currentPki }: RotationOptions, name: string): Promise<Delivery> {
  if (!(await replica.status()).members.some((each) => each.name === name))
    throw new StatusError("Forbidden", "the node is not a member of this cluster");
  const { position, newest } = currentPki.pki.trust;
  const [found] = (await replica.backend.range({ key: rotationKey, serializable: true })).kvs;
  const rotation = found && parseJson(rotationSchema, found.value, rotationKey);
  const recorded = rotation && deliveryFor(name, rotation);
  if (recorded !== undefined && isBefore(position, recorded.position)) return recorded;
  // After a power cut, the replica may not have applied everything that this node had already seen.
  const box = recorded?.position.generation === position.generation ? recorded.box : undefined;
  return { position, fingerprint: fingerprint(newest.cluster.certificate), box };
}
