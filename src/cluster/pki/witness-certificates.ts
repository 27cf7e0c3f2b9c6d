/**
 * Describes the Raft peer certificates of witnesses, which are nodes that run only a datastore replica to complete a
 * quorum. A witness has no CA key and no API credentials. It receives its first certificate when it joins, and the later
 * ones when it checks in (`../rotation/check-in`).
 */
import { epochHosts } from "#datastore/replica/peers/revocations.ts";
import { leafDays } from "./pki.ts";
import type { CertificateRequest } from "./signing.ts";

export function witnessCertificateOf(
  name: string,
  address: string,
  epoch: number | undefined,
): CertificateRequest {
  return {
    commonName: name,
    hosts: [name, address, "trivet-replica", ...epochHosts(epoch)],
    usages: ["server", "client"],
    validDays: leafDays,
  };
}
