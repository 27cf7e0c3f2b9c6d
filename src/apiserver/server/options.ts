/** Defines the options of `createApiServer`. All external dependencies are injected. */
import type { AdmissionPlugin } from "#apiserver/admission/admission.ts";
import type { Socket } from "node:net";
import type { Backend } from "#lib/backend/backend.ts";
import type { DeclaredRoute } from "#lib/base/http.ts";
import type { AvoidedAddresses, Clock, Logger, Random } from "#lib/base/ports.ts";
import type { VerifyNode } from "#lib/tls/server.ts";
import type { AnyKind } from "#kube/kinds/kind.ts";
import type { Auditor } from "#apiserver/audit/auditor.ts";
import type { TokenAuthenticator } from "#apiserver/auth/authenticate.ts";
import type { ConfiguredAuth } from "#apiserver/auth/access.ts";
import type { ServiceAccountKeys } from "#apiserver/auth/service-account-tokens.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";

/** Connects to a node's kubelet for logs, exec, attach, port-forward and proxying. */
export interface AgentDialer {
  /** Opens an HTTP/1.1 connection to the kubelet. `host` is the value for the Host header. */
  dial(node: { name: string; address: string; port: number }): Promise<{ socket: Socket; host: string }>;
}

/** The credentials with which this server authenticates to aggregated API servers (request header authentication). */
export interface FrontProxy {
  /** The common name of the client certificate. */
  readonly name: string;
  /** Returns the cluster's client CAs, in PEM. */
  clientAuthority(): string;
  /** Returns the front proxy CAs in PEM. Reuses the certificates of the bundle `known` that are still usable. */
  authority(known: string): Promise<string>;
  /** Reports whether a key rotation has advanced beyond the keys that this server has at the time of the call. */
  isBehind?(): Promise<boolean>;
  /** Returns the current client certificate and its key, in PEM. */
  identity(): Promise<{ certificate: string; key: string }>;
}

export interface ApiServerOptions {
  /** Resolves after the initial calls of `addResources`. Network requests for discovery and unknown resources wait for it. */
  resourcesAdded?: Promise<void>;
  backend: Backend;
  kinds: readonly AnyKind[];
  clock: Clock;
  random: Random;
  logger: Logger;
  serviceAccounts: ServiceAccountKeys;
  /** The default IPv4 range of cluster IPs, such as "10.43.0.0/16". The `kubernetes` Service gets the first address. */
  serviceCidr: string;
  /** The node port range, inclusive. Default: 30000 to 32767. */
  nodePorts?: { first: number; last: number };
  /** The address to publish as this server's endpoint of the `kubernetes` Service. Default: the listen address. */
  advertise?: { address: string; port: number };
  /**
   * Configures authentication and authorization. Default: client certificates and service account tokens, with the Node
   * and RBAC authorizers.
   */
  configuredAuth?: ConfiguredAuth | undefined;
  /** Default: no node certificate is revoked. */
  verifyNode?: VerifyNode;
  /** Authenticates the members of the host's groups. It is called for the first such token. Default: none is valid. */
  loadMemberTokens?: () => Promise<TokenAuthenticator>;
  /** Default: no audit log. The caller must close the auditor. */
  auditor?: Auditor | undefined;
  /** The initial non-Kubernetes routes, such as cluster management. `ApiServer.addRoute` adds more. */
  extraRoutes?: readonly DeclaredRoute[];
  /** Without a dialer, requests that need a kubelet fail as unreachable. */
  agentDialer?: AgentDialer;
  /** The addresses to avoid if a webhook, an aggregated API server or a proxied Service has other endpoints. */
  machines?: AvoidedAddresses;
  /** May throw to refuse a call to a webhook, an aggregated API server, or a proxied pod or Service. */
  checkHost?: (host: string) => void;
  /** Plugins of other packages. They run before policies and webhooks. */
  extraAdmission?: readonly AdmissionPlugin[];
  /** The names of optional admission plugins to run. */
  enabledAdmission?: readonly string[] | undefined;
  /** The names of admission plugins to leave out. */
  disabledAdmission?: readonly string[] | undefined;
  /** May throw a StatusError to refuse the eviction of a running pod from the node. */
  checkEviction?: (registry: ResourceRegistry, node: string, warnings: string[]) => void;
  /** Returns the current errors of KMS plugins. Enables the `kms-providers` health check. */
  kmsProblems?: () => string[];
  /**
   * Subscribes to changes of the datastore's members and returns an unsubscribe function. Default: members are polled.
   */
  onMembers?: (callback: () => void) => () => void;
  /** Default: aggregated API servers are called without a certificate. */
  frontProxy?: FrontProxy;
  /**
   * Default: upstream's 400 concurrent reads and 200 concurrent writes. The sum is the number of flow control seats.
   */
  maxInFlight?: { reading: number; writing: number };
  /** The memory for the values of Secrets, ConfigMaps and custom resources. Default: 48 MiB. */
  cacheBytes?: number;
  /** Whether FlowSchemas are enforced, unless the cluster's settings override it. Default: true. */
  enforcesFlowControl?: boolean;
  /** Whether Trivet runs the cluster's controllers, so that admission can count on them. Default: false. */
  hasControllers?: boolean;
  /** Returns additional metrics for `/metrics`, such as the datastore's, in the Prometheus text format. */
  extraMetrics?: () => Promise<string>;
  /** Whether to create the system namespaces, roles, priority classes and the `kubernetes` Service. Default: true. */
  bootstrap?: boolean;
}

export interface ListenOptions {
  host: string;
  port: number;
  /** The serving certificate, in PEM. */
  cert: string;
  key: string;
  /** The CA that verifies client certificates, in PEM. */
  clientCa: string;
}
