/** Builds the kubeconfig of a test cluster's administrator. */
import type { KeyAndCertificate } from "#cluster/pki/signing.ts";

export function adminKubeconfig(url: string, ca: string, { certificate, key }: KeyAndCertificate): object {
  const base64 = (text: string): string => Buffer.from(text).toString("base64");
  return {
    apiVersion: "v1",
    kind: "Config",
    "current-context": "test",
    contexts: [{ name: "test", context: { cluster: "test", user: "kubernetes-admin" } }],
    clusters: [{ name: "test", cluster: { server: url, "certificate-authority-data": base64(ca) } }],
    users: [
      {
        name: "kubernetes-admin",
        user: { "client-certificate-data": base64(certificate), "client-key-data": base64(key) },
      },
    ],
  };
}
