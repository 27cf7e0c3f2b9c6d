/**
 * Describes the kubelet ("agent") certificates of workers. A worker has no CA key. It receives its first certificate when
 * it joins, and the later ones when it checks in (`../rotation/check-in`).
 */
import { leafDays } from "./pki.ts";
import type { CertificateRequest } from "./signing.ts";

export function agentCertificateOf(name: string, hosts: string[]): CertificateRequest {
  return {
    commonName: `system:node:${name}`,
    organizations: ["system:nodes"],
    hosts,
    usages: ["server", "client"],
    validDays: leafDays,
  };
}
