/**
 * Issues the front-proxy client certificate, with which the API server authenticates to aggregated API servers
 * (request-header authentication). Its CA signs nothing else. The CA key is derived from the cluster CA key, which
 * every control-plane node and every backup has, so all nodes share it without distributing another secret.
 */
import { splitBundle } from "#lib/tls/credentials.ts";
import { createAuthority, crossSign, daysLeft, issueCertificate } from "./certificates.ts";
import { deriveKey, matchesKey } from "./derived-key.ts";
import type { KeyAndCertificate } from "./signing.ts";
import type { Trust } from "./trust.ts";

const name = "front-proxy-client";
const authorityDays = 3650;
const leafDays = 365;
/** The CA and the client certificate are reissued when fewer days than this are left. */
const renewDays = 90;

/** Returns the API server's `frontProxy` option. Certificates are issued on first use. */
export function createFrontProxy(trust: () => Trust, nowMs: () => number) {
  let leaf: { clusterKey: string; dueMs: number; issued: Promise<KeyAndCertificate> } | undefined;
  // Servers in different phases of a key rotation must publish the same text.
  const sorted = () =>
    trust()
      .accepted.map((each) => each.cluster)
      .sort((a, b) => (a.certificate < b.certificate ? -1 : 1));
  return {
    name,
    clientAuthority: (): string =>
      sorted()
        .map((each) => each.certificate)
        .join(""),
    /** Returns a front-proxy CA for each cluster CA: the `published` one if it is still usable, or else a new one. */
    async authority(published: string): Promise<string> {
      const certificates = sorted().map(async (cluster) => {
        const key = deriveKey(cluster.key, "front-proxy");
        const usable = splitBundle(published).find(
          (each) => matchesKey(each, key) && daysLeft(each, nowMs()) > renewDays,
        );
        return usable ?? (await authorityOf(cluster)).certificate;
      });
      return (await Promise.all(certificates)).join("");
    },
    /** Returns the client certificate and its key. */
    identity(): Promise<KeyAndCertificate> {
      const clusterKey = trust().signer.cluster.key;
      if (leaf?.clusterKey !== clusterKey || nowMs() > leaf.dueMs) {
        const dueMs = nowMs() + (leafDays - renewDays) * 24 * 60 * 60 * 1000;
        leaf = { clusterKey, dueMs, issued: issueLeaf(trust(), nowMs) };
        // The caller gets the failure, and the next call tries again.
        leaf.issued.catch(() => (leaf = undefined));
      }
      return leaf.issued;
    },
  };
}

async function issueLeaf({ signer, settled }: Trust, nowMs: () => number): Promise<KeyAndCertificate> {
  const request = { commonName: name, hosts: [], usages: ["client" as const], validDays: leafDays };
  const issuer = await authorityOf(signer.cluster);
  const leaf = await issueCertificate(issuer, request, nowMs());
  if (settled.cluster.key === signer.cluster.key) return leaf;
  // The cross-certificate satisfies an aggregated API server that has not loaded the new CA yet.
  const cross = await crossSign(await authorityOf(settled.cluster), issuer.certificate);
  return { key: leaf.key, certificate: leaf.certificate + cross };
}

function authorityOf(cluster: KeyAndCertificate): Promise<KeyAndCertificate> {
  return createAuthority("trivet-front-proxy-ca", authorityDays, deriveKey(cluster.key, "front-proxy"));
}
