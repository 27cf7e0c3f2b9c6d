/** Creates and reads admin kubeconfigs for the API servers that scripts and tests start. */
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { issueCertificate } from "#cluster/pki/certificates.ts";
import type { KeyAndCertificate } from "#cluster/pki/signing.ts";

export interface Credentials {
  url: string;
  /** `ca`, `cert` and `key` are in PEM format. */
  ca: string;
  cert: string;
  key: string;
}

export async function createAdminKubeconfig(authority: KeyAndCertificate, url: string): Promise<object> {
  const { certificate, key } = await issueCertificate(authority, {
    commonName: "kubernetes-admin",
    organizations: ["system:masters"],
    hosts: [],
    usages: ["client"],
    validDays: 1,
  });
  const base64 = (text: string): string => Buffer.from(text).toString("base64");
  return {
    apiVersion: "v1",
    kind: "Config",
    "current-context": "test",
    contexts: [{ name: "test", context: { cluster: "test", user: "kubernetes-admin" } }],
    clusters: [
      { name: "test", cluster: { server: url, "certificate-authority-data": base64(authority.certificate) } },
    ],
    users: [
      {
        name: "kubernetes-admin",
        user: { "client-certificate-data": base64(certificate), "client-key-data": base64(key) },
      },
    ],
  };
}

/** Reads the server URL and the credentials in the form that Node's TLS options expect. */
export function credentialsOf(kubeconfig: string): Credentials {
  const { server, transport } = readKubeconfig(kubeconfig);
  const { ca, cert, key } = transport;
  if (ca === undefined || cert === undefined || key === undefined)
    throw new Error(`${kubeconfig} has no client certificate`);
  const text = (part: string | Uint8Array): string => Buffer.from(part).toString();
  return { url: server, ca: text(ca), cert: text(cert), key: text(key) };
}
