/**
 * Reads and writes `node.json`, which holds the node's identity and the settings that it was created with. A node is
 * identified by its name and its keys. Its addresses may change.
 */
import { join } from "node:path";
import * as v from "valibot";
import { FatalError } from "#lib/base/errors.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import type { JoinGrant } from "#datastore/replica/types.ts";
import { isObject } from "#lib/base/json.ts";
import { nodeRoleSchema } from "./token.ts";

const datastoreSettingsSchema = v.object({
  /** The http(s)://HOST:PORT of each etcd member. */
  endpoints: v.array(v.string()),
  /** The prefix of all keys. */
  prefix: v.string(),
  /** The etcd CA certificate, and this cluster's client certificate and key (PEM). */
  ca: v.exactOptional(v.string()),
  cert: v.exactOptional(v.string()),
  key: v.exactOptional(v.string()),
});
export type DatastoreSettings = v.InferOutput<typeof datastoreSettingsSchema>;

/** Settings that all nodes of a cluster share; a joining node receives them. */
export const clusterSettingsSchema = v.object({
  /** Each is one CIDR, or two comma-separated CIDRs for dual stack. Both must have the same IP families. */
  clusterCidr: v.string(),
  serviceCidr: v.string(),
  clusterDomain: v.string(),
  nodePortRange: v.string(),
  /** An external etcd. If absent, the cluster uses the built-in datastore. */
  datastore: v.exactOptional(datastoreSettingsSchema),
  /** The port of the etcd API on every control-plane node. If absent, the etcd API is disabled. */
  etcdApiPort: v.exactOptional(v.number()),
  /** The initial target number of Raft voters in the datastore, 3 by default. `trivet settings` overrides it. */
  voters: v.exactOptional(v.number()),
  /** Set if a third-party CNI plugin provides the pod network. */
  cni: v.exactOptional(v.literal("none")),
  /** Set if a third-party proxy implements Services. */
  serviceProxy: v.exactOptional(v.literal("none")),
  /** Set if traffic between nodes is encrypted with WireGuard. */
  wireguard: v.exactOptional(v.literal(true)),
  /** The default of the node setting `host-layout`. If absent, it is "private". */
  hostLayout: v.exactOptional(v.picklist(["standard", "private"])),
});
export type ClusterSettings = v.InferOutput<typeof clusterSettingsSchema>;

/** The values that were given for a new cluster. They are stored in the Kubernetes API once it is running. */
const initialSettingsSchema = v.object({
  podFailover: v.optional(v.union([v.number(), v.literal("off")])),
});

/** `peer` is the datastore's Raft port, and `agent` is the kubelet's port. */
const nodePortsSchema = v.object({
  api: v.number(),
  peer: v.number(),
  agent: v.number(),
});
export type NodePorts = v.InferOutput<typeof nodePortsSchema>;

const grantIdsSchema = v.object({ clusterId: v.string(), member: v.object({ id: v.string() }) });
/**
 * A join grant is a node's datastore membership. Only its IDs are validated; the rest is passed to the datastore as it
 * is.
 */
export const joinGrantSchema = v.custom<JoinGrant>((value) => v.is(grantIdsSchema, value));

const nodeIdentitySchema = v.object({
  /** Version of this file's format. */
  format: v.literal(1),
  name: v.string(),
  role: nodeRoleSchema,
  /** The IP address that other nodes reach this node at. */
  address: v.string(),
  /** The node's address in the secondary IP family, as of its last start. It is not used between nodes. */
  secondAddress: v.optional(v.string()),
  /** True if the user set the address. It is then kept even if the host's address changes. */
  addressGiven: v.exactOptional(v.boolean()),
  /** The network device through which the node joined, if its address is not the machine's default. */
  addressDevice: v.exactOptional(v.string()),
  /** The device that a single node left when it lost its address there. The node returns to it when it can. */
  previousDevice: v.optional(v.string()),
  failureDomain: v.string(),
  ports: nodePortsSchema,
  settings: clusterSettingsSchema,
  /** The host:port of the known API servers. Workers connect to them. */
  endpoints: v.array(v.string()),
  /** "creating" until the node has started successfully once. Until then, the data directory may be recreated. */
  state: v.picklist(["creating", "ready"]),
  /** Set only on the first node of a cluster, and read only while `state` is "creating". */
  initial: v.exactOptional(initialSettingsSchema),
  /** The leader's response to this node's join, which the replica uses at its first start. The first node has none. */
  grant: v.exactOptional(joinGrantSchema),
  /** Distinguishes a control-plane node from the removed nodes that had its name. See `peers/revocations.ts` in the datastore. */
  epoch: v.exactOptional(v.number()),
  /** The number of the last finished migration of the data directory. A restore omits it, so that all run again. */
  migrations: v.exactOptional(v.number()),
});
export type NodeIdentity = v.InferOutput<typeof nodeIdentitySchema>;

export function identityPath(dataDir: string): string {
  return join(dataDir, "node.json");
}

/** Returns undefined if the directory contains no node. Throws FatalError if the file is corrupt. */
export function readIdentity(dataDir: string): NodeIdentity | undefined {
  const path = identityPath(dataDir);
  const text = readIfExists(path);
  if (text === undefined) return undefined;
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    throw corruptFileError(path, "it is not JSON", cause);
  }
  if (v.is(nodeIdentitySchema, value)) return value;
  const format = isObject(value) ? value["format"] : undefined;
  if (format !== 1) throw corruptFileError(path, `its format is ${JSON.stringify(format)}, expected 1`);
  const [problem] = v.safeParse(nodeIdentitySchema, value).issues!;
  throw corruptFileError(
    path,
    `"${v.getDotPath(problem)}" is ${problem.input === undefined ? "missing" : "invalid"}`,
  );
}

export function writeIdentity(dataDir: string, identity: NodeIdentity): void {
  writeFileAtomicSync(identityPath(dataDir), JSON.stringify(identity, undefined, 2) + "\n");
}

function corruptFileError(path: string, reason: string, cause?: unknown): FatalError {
  return new FatalError(
    "badDataDir",
    `failed to load ${path}: ${reason}; restore it, or run "trivet reset --keep-volumes" to remove this node`,
    { cause },
  );
}

/** Returns the `iss` claim of service account tokens. */
export function tokenIssuer({ clusterDomain }: ClusterSettings): string {
  return `https://kubernetes.default.svc.${clusterDomain}`;
}
