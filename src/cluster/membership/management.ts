/**
 * The management API, served next to the Kubernetes API under /trivet/v1: status, join tokens, joins and node removal.
 * `join` requires a token, `certificates` and `taints` require a node certificate, and everything else requires a
 * cluster administrator. Every control-plane node serves it. It accesses Kubernetes objects only through
 * `NodeDirectory`.
 */
import * as v from "valibot";
import { generationOf } from "#cluster/pki/authorities.ts";
import { requireNoRotation } from "#cluster/rotation/records.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpHandler, HttpRequest } from "#lib/base/http.ts";
import type { AdmissionOptions } from "./admission.ts";
import { checkJoinRequest } from "./admission.ts";
import { agentCertificateRequestSchema, renewAgentCertificate } from "#cluster/pki/agent-certificates.ts";
import { reviewCertificate, reviewPath, reviewRequestSchema } from "#cluster/pki/certificate-review.ts";
import type { DrillOperations } from "./drill.ts";
import { drillRequestSchema, handleDrillRequest } from "./drill.ts";
import {
  admitByJoinToken,
  chosenTokenSchema,
  issueToken,
  registerChosenToken,
  tokenRequestSchema,
} from "./join-tokens.ts";
import { noQuorumError } from "#cluster/state/no-quorum.ts";
import { changeTaints, taintChangeSchema } from "#cluster/state/node-taints.ts";
import { sealProofKey } from "./proof-keys.ts";
import { admitBySharedToken, createTokenProof } from "./shared-admission.ts";
import {
  changeSharedTokens,
  listSharedTokens,
  proofRequestSchema,
  sharedTokenChangeSchema,
} from "./shared-token.ts";
import { checkAdministrator, json, parseBody, withStatusErrors } from "#cluster/state/management-route.ts";
import {
  renewWitnessCertificate,
  witnessCertificateRequestSchema,
} from "#cluster/pki/witness-certificates.ts";
import { joinRequestSchema } from "./join-messages.ts";

export interface ManagementOptions extends AdmissionOptions {
  /** Supports `trivet drill`, a failover test that takes down the datastore's leader. */
  drill: DrillOperations;
  /** Issues and activates new certificates for this node. Returns their names. */
  renewCertificates(): Promise<string[]>;
  status(): Promise<object>;
}

export function createManagement(options: ManagementOptions): HttpHandler {
  return withStatusErrors(async (request) => json(200, await route(options, request)));
}

async function route(options: ManagementOptions, request: HttpRequest): Promise<object> {
  const path = request.path.replace(/^\/trivet\/v1\//, "");
  if (path === "join" && request.method === "POST") return join(options, request);
  if (path === "join/proof" && request.method === "POST")
    return createTokenProof(options, parseBody(proofRequestSchema, request));
  if (path === "taints" && request.method === "POST")
    return changeTaints(options, request.user, parseBody(taintChangeSchema, request));
  if (path === "certificates" && request.method === "POST")
    return renewAgentCertificate(options, request.user, parseBody(agentCertificateRequestSchema, request));
  if (path === reviewPath && request.method === "POST")
    return reviewCertificate(options.backend, request.user, parseBody(reviewRequestSchema, request));
  if (path === "certificates/witness" && request.method === "POST")
    return renewWitnessCertificate(options, parseBody(witnessCertificateRequestSchema, request));
  checkAdministrator(request);
  if (path === "certificates/renew" && request.method === "POST")
    return { renewed: await options.renewCertificates() };
  if (path === "status" && request.method === "GET") return options.status();
  if (path === "tokens" && request.method === "POST")
    return issueToken(options, parseBody(tokenRequestSchema, request));
  if (path === "tokens/chosen" && request.method === "POST")
    return registerChosenToken(options, parseBody(chosenTokenSchema, request));
  if (path === "shared-tokens" && ["GET", "POST"].includes(request.method)) {
    if (request.method === "POST")
      await changeSharedTokens(options.backend, parseBody(sharedTokenChangeSchema, request), (key) =>
        sealProofKey(options, key),
      );
    return { tokens: await listSharedTokens(options.backend) };
  }
  if (path === "voters" && request.method === "POST") {
    await options.membership.setVoters(parseBody(v.object({ voters: v.number() }), request).voters);
    return {};
  }
  if (path.startsWith("drill/") && request.method === "POST")
    return handleDrillRequest(
      path.slice("drill/".length),
      options.backend,
      options.drill,
      parseBody(drillRequestSchema, request),
    );
  const encodedName = /^nodes\/([^/]+)$/.exec(path)?.[1];
  if (encodedName !== undefined && request.method === "DELETE") {
    const query = new URLSearchParams(request.query);
    const name = decodeURIComponent(encodedName);
    const { removeNode } = await import("./removal.ts");
    return removeNode(options, name, {
      force: query.get("force") === "true",
      leaving: query.get("leaving") === "true",
    }).catch(async (error: unknown) => {
      // Check the quorum only after a failure, so that a removal still waits for an election.
      throw (await options.membership.hasQuorum()) ? error : noQuorumError(name, error);
    });
  }
  throw new StatusError("NotFound", `the management API has no ${request.method} ${request.path}`);
}

async function join(options: ManagementOptions, httpRequest: HttpRequest): Promise<object> {
  // The version comes first, because it explains why the rest of another release's request may be invalid.
  const { version } = parseBody(v.pick(joinRequestSchema, ["version"]), httpRequest);
  if (version !== options.version)
    throw new StatusError(
      "BadRequest",
      `this node runs Trivet ${version} and the cluster runs ${options.version}: install the same version and join again`,
    );
  const request = parseBody(joinRequestSchema, httpRequest);
  checkJoinRequest(options, request);
  await requireNoRotation(options.backend, { generation: generationOf(options.authorities) });
  // Only a node that joins with a pre-shared token sends a `claim`. Other nodes send a token from `add-node`.
  const { claim } = request;
  return claim === undefined
    ? admitByJoinToken(options, request)
    : admitBySharedToken(options, request, claim);
}
