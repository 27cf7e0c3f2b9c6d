/**
 * Starts Trivet and etcd clusters with equivalent settings: three members, one process per member, one shared disk,
 * durable writes, mutual TLS for peers and gRPC clients, and five minutes of history.
 */
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { EtcdCluster } from "./etcd-cluster.ts";
import { installPeer } from "./peers.ts";
import type { Scratch } from "./scratch.ts";
import { TrivetCluster } from "./trivet-cluster.ts";
import type { Cluster, Issuer } from "./cluster-interface.ts";

/** The systems under comparison, in the order in which they are measured. */
export const sides = ["Trivet", "etcd"] as const;
export type Side = (typeof sides)[number];

export async function startCluster(side: Side, scratch: Scratch, members = 3): Promise<Cluster> {
  const issuer = await createIssuer();
  if (side === "Trivet") return TrivetCluster.start(scratch, issuer, members);
  if (!(await installPeer("etcd"))) throw new Error("the comparison needs etcd");
  return EtcdCluster.start(scratch, issuer, members);
}

/** Both clusters run at the same time. The idle cluster sends only heartbeats. */
export async function startBoth(scratch: Scratch, members = 3): Promise<Cluster[]> {
  const clusters: Cluster[] = [];
  for (const side of sides) clusters.push(await startCluster(side, scratch, members));
  return clusters;
}

export async function withBothClusters(
  scratch: Scratch,
  measure: (clusters: Cluster[]) => Promise<void>,
  members = 3,
): Promise<void> {
  const clusters = await startBoth(scratch, members);
  await measure(clusters);
  for (const cluster of clusters) await cluster.close();
}

/** Creates a CA whose certificates are valid for both server and client authentication. */
export async function createIssuer(): Promise<Issuer> {
  const authority = await createAuthority("trivet-bench", 1);
  return async (commonName) => {
    const hosts = ["localhost", "127.0.0.1"];
    const issued = await issueCertificate(authority, {
      commonName,
      hosts,
      usages: ["server", "client"],
      validDays: 1,
    });
    return { authority: authority.certificate, ...issued };
  };
}
