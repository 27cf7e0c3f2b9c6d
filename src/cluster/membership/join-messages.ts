/**
 * The request and the response of `POST /trivet/v1/join`, with which a new node joins the cluster. A `grant` is the
 * node's membership in the Raft datastore. A witness is a node that runs only a datastore replica, to complete a
 * quorum.
 */
import * as v from "valibot";
import { authoritiesSchema } from "#cluster/pki/authorities.ts";
import { clusterSettingsSchema, joinGrantSchema } from "#cluster/state/identity.ts";
import { nodeTaintSchema } from "#cluster/state/node-taints.ts";
import { usedNetworkSchema } from "#cluster/state/range-overlaps.ts";
import { nodeRoleSchema } from "#cluster/state/token.ts";

const port = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(65_535));

export const joinRequestSchema = v.object({
  tokenId: v.string(),
  secret: v.string(),
  name: v.string(),
  role: nodeRoleSchema,
  /** IP address of the joining machine. */
  address: v.string(),
  /** All addresses of the joining host, which would be unable to reach a node that has one of them. */
  machineAddresses: v.exactOptional(v.array(v.string())),
  /** The networks that the joining host would lose if a range of the cluster covered them. */
  usedNetworks: v.exactOptional(v.array(usedNetworkSchema)),
  peerPort: port,
  apiPort: port,
  failureDomain: v.string(),
  version: v.string(),
  /** A PKCS#10 request for a worker's kubelet certificate or a witness's peer certificate. */
  certificateRequest: v.exactOptional(v.string()),
  /** The taints that the node will register with. */
  taints: v.exactOptional(v.array(nodeTaintSchema)),
  /** A random value that identifies the host across retries. Only sent with a pre-shared token. */
  claim: v.exactOptional(v.string()),
  /** Only makes the checks. */
  dryRun: v.exactOptional(v.boolean()),
});
export type JoinRequest = v.InferOutput<typeof joinRequestSchema>;

export const joinResponseSchema = v.object({
  /** The current time on the admitting node. */
  timeMs: v.number(),
  settings: clusterSettingsSchema,
  endpoints: v.array(v.string()),
  controlPlane: v.exactOptional(
    v.object({ authorities: authoritiesSchema, grant: joinGrantSchema, epoch: v.exactOptional(v.number()) }),
  ),
  worker: v.exactOptional(v.object({ authorityCertificate: v.string(), agentCertificate: v.string() })),
  /** A witness receives credentials for its replica, but none for the Kubernetes API. */
  witness: v.exactOptional(
    v.object({ peerAuthorityCertificate: v.string(), peerCertificate: v.string(), grant: joinGrantSchema }),
  ),
});
export type JoinResponse = v.InferOutput<typeof joinResponseSchema>;
