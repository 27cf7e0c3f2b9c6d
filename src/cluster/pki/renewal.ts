/** Renews the certificates of a running control-plane node, and installs them in every component that uses them. */
import { servedCrossCertificates } from "./authorities.ts";
import type { CurrentPki } from "./current-pki.ts";
import { isBefore } from "./phases.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { publishApiSans } from "#cluster/state/reserved-hosts.ts";
import type { NodePki } from "./pki.ts";
import { ensureNodePki, extraApiSans } from "./pki.ts";
import type { ReplicaHandle } from "#datastore/replica/types.ts";
import type { Logger } from "#lib/base/ports.ts";
import { reclaimNodeName } from "./node-credentials.ts";
import type { Renew } from "./renewal-schedule.ts";

export interface NodeRenewalOptions {
  dataDir: string;
  identity: NodeIdentity;
  currentPki: CurrentPki;
}

const leaves = ["apiServer", "apiClient", "agent", "peer", "admin"] as const;

/** Serializes renewals, which write the same files, and publishes the node's names and certificate to the cluster. */
export function createNodeRenewer(
  options: NodeRenewalOptions & { replica: ReplicaHandle; logger: Logger },
): Renew {
  const { dataDir, identity, currentPki, replica, logger } = options;
  let renewing = Promise.resolve<string[]>([]);
  return (nowMs, force) => {
    // This is not awaited, because renewal must also work without a quorum.
    publishApiSans(replica.backend, identity.name, extraApiSans(dataDir)).catch((error: unknown) =>
      logger.warn("failed to publish the node's tls-sans", { error: String(error) }),
    );
    renewing = renewing.catch(() => []).then(() => renewNodeCertificates(options, nowMs, force));
    Promise.allSettled([renewing])
      .then(() => reclaimNodeName(replica.backend, identity, currentPki.pki.agent.certificate, nowMs))
      .catch((error: unknown) =>
        logger.warn("failed to register the node's certificate", { error: String(error) }),
      );
    return renewing;
  };
}

/**
 * Renews the certificates that are due, or all with `force`, and returns their names. Existing connections keep their
 * old certificates.
 */
export async function renewNodeCertificates(
  options: NodeRenewalOptions,
  nowMs: number,
  force = false,
): Promise<string[]> {
  const { currentPki } = options;
  const next = await ensureNodePki(options.dataDir, options.identity, nowMs, force);
  const renewed: string[] = leaves.filter(
    (leaf) => next[leaf].certificate !== currentPki.pki[leaf].certificate,
  );
  const hasAdvanced = isBefore(currentPki.pki.trust.position, next.trust.position);
  if (renewed.length > 0 || hasAdvanced || !currentPki.isInstalled) await currentPki.replace(next);
  return renewed;
}

/** Returns the serving chain. It includes the CA certificate, so that a joining node can check its fingerprint. */
export function apiChain(pki: NodePki): string {
  return (
    pki.apiServer.certificate +
    servedCrossCertificates(pki.trust.signer) +
    pki.trust.signer.cluster.certificate
  );
}

export function peerTls(pki: NodePki): { ca: string; cert: string; key: string } {
  return { ca: pki.trust.bundles.peer, cert: pki.peer.certificate, key: pki.peer.key };
}

export function clusterTls(pki: NodePki, leaf: "apiServer" | "apiClient" | "agent") {
  return { ca: pki.trust.bundles.cluster, cert: pki[leaf].certificate, key: pki[leaf].key };
}
