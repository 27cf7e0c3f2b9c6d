/**
 * The management API, served next to the Kubernetes API under /trivet/v1: status, join tokens, joins and node removal.
 * Every control-plane node serves it. It accesses Kubernetes objects only through `NodeDirectory`.
 */
import * as v from "valibot";
import { generationOf } from "#cluster/pki/authorities.ts";
import { requireNoRotation } from "#cluster/rotation/records.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { DeclaredRoute, HttpRequest, RouteAccess, RouteRequest } from "#lib/base/http.ts";
import type { AdmissionOptions } from "./admission.ts";
import { checkJoinRequest } from "./admission.ts";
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
import { surveyMachines } from "./machine-traces.ts";
import { sealProofKey } from "./proof-keys.ts";
import { admitBySharedToken, createTokenProof } from "./shared-admission.ts";
import {
  changeSharedTokens,
  listSharedTokens,
  proofRequestSchema,
  sharedTokenChangeSchema,
} from "./shared-token.ts";
import { json, parseBody, withStatusErrors } from "#cluster/state/management-route.ts";
import { joinRequestSchema } from "./join-messages.ts";

export interface ManagementOptions extends AdmissionOptions {
  /** Supports `trivet drill`, a failover test that takes down the datastore's leader. */
  drill: DrillOperations;
  /** Issues and activates new certificates for this node. Returns their names. */
  renewCertificates(): Promise<string[]>;
  status(): Promise<object>;
}

type Respond = (request: RouteRequest) => Promise<object>;

const prefix = "/trivet/v1/";

export function managementRoutes(options: ManagementOptions): DeclaredRoute[] {
  return [
    // These requests carry their own proof, a token.
    post("join", "anyone", (request) => join(options, request)),
    post("join/proof", "anyone", (request) =>
      createTokenProof(options, parseBody(proofRequestSchema, request)),
    ),
    {
      ...post(reviewPath, "nodes and administrators", (request) =>
        reviewCertificate(options.backend, parseBody(reviewRequestSchema, request)),
      ),
      // A kubelet of capability 5 accepts the certificate if the response is 403.
      deniesAsUnauthorized: true,
    },
    post("taints", "nodes and administrators", (request) =>
      changeTaints(options, request.user, parseBody(taintChangeSchema, request)),
    ),
    statusRoute(options),
    post("certificates/renew", "administrators", async () => ({
      renewed: await options.renewCertificates(),
    })),
    post("tokens", "administrators", (request) =>
      issueToken(options, parseBody(tokenRequestSchema, request)),
    ),
    post("tokens/chosen", "administrators", (request) =>
      registerChosenToken(options, parseBody(chosenTokenSchema, request)),
    ),
    route(["GET", "POST"], "shared-tokens", "administrators", (request) =>
      serveSharedTokens(options, request),
    ),
    post("voters", "administrators", async (request) => {
      await options.membership.setVoters(parseBody(v.object({ voters: v.number() }), request).voters);
      return {};
    }),
    post("drill/*", "administrators", (request) => {
      const name = request.path.slice(`${prefix}drill/`.length);
      return handleDrillRequest(name, options.backend, options.drill, parseBody(drillRequestSchema, request));
    }),
    route(["GET"], "machines", "administrators", async () => ({
      machines: await surveyMachines(options, { withClaims: true }),
    })),
    route(["GET", "DELETE"], "nodes/*", "administrators", (request) => serveRemoval(options, request)),
    // Clients recognize a missing route by this response: 404 for administrators, and 403 for nodes.
    route(["GET", "POST", "PUT", "DELETE"], "*", "administrators", (request) => {
      throw noSuchRoute(request);
    }),
  ];
}

/** Works before the authorizer's caches are loaded, and so without a quorum. */
export function statusRoute(options: ManagementOptions): DeclaredRoute {
  return route(["GET"], "status", "administrators", () => options.status());
}

function post(name: string, access: RouteAccess, respond: Respond): DeclaredRoute {
  return route(["POST"], name, access, respond);
}

function route(methods: string[], name: string, access: RouteAccess, respond: Respond): DeclaredRoute {
  const handler = withStatusErrors(async (request: RouteRequest) => json(200, await respond(request)));
  return { path: prefix + name, methods, access, handler };
}

function noSuchRoute({ method, path }: HttpRequest): StatusError {
  return new StatusError("NotFound", `the management API has no ${method} ${path}`);
}

async function serveSharedTokens(options: ManagementOptions, request: HttpRequest): Promise<object> {
  if (request.method === "POST")
    await changeSharedTokens(options.backend, parseBody(sharedTokenChangeSchema, request), (key) =>
      sealProofKey(options.authorities, key),
    );
  return { tokens: await listSharedTokens(options.backend) };
}

/** GET is the dry run of DELETE. */
async function serveRemoval(options: ManagementOptions, request: HttpRequest): Promise<object> {
  const encodedName = request.path.slice(`${prefix}nodes/`.length);
  if (!/^[^/]+$/.test(encodedName)) throw noSuchRoute(request);
  const query = new URLSearchParams(request.query);
  const name = decodeURIComponent(encodedName);
  const { removeNode } = await import("./removal.ts");
  const cluster = request.method === "GET" ? (await import("./dry-run.ts")).withoutEffects(options) : options;
  return removeNode(cluster, name, {
    force: query.get("force") === "true",
    leaving: query.get("leaving") === "true",
    epoch: query.has("epoch") ? Number(query.get("epoch")) : undefined,
  }).catch(async (error: unknown) => {
    // Check the quorum only after a failure, so that a removal still waits for an election.
    throw (await options.membership.hasQuorum()) ? error : noQuorumError(name, error);
  });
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
  const { claim, dryRun = false } = request;
  const cluster = dryRun ? (await import("./dry-run.ts")).withoutEffects(options) : options;
  const response = await (claim === undefined
    ? admitByJoinToken(cluster, request)
    : admitBySharedToken(cluster, request, claim));
  return dryRun ? {} : response;
}
