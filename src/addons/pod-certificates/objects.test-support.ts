/** A pod that mounts the built-in signer, and the objects around it. */
import { podSignerName } from "#kube/contracts/pod-certificates.ts";
import type { Pod, PodCertificateRequest, Service } from "#kube/kinds/resources.ts";

export function podIn(namespace: string, spec: Partial<NonNullable<Pod["spec"]>> = {}): Pod {
  const podCertificate = { signerName: podSignerName, keyType: "ECDSAP256", credentialBundlePath: "tls.pem" };
  return {
    metadata: { namespace, name: "cart", uid: "cart", labels: { app: "cart" } },
    spec: {
      nodeName: "n1",
      serviceAccountName: "buyer",
      containers: [],
      volumes: [{ name: "tls", projected: { sources: [{ podCertificate }] } }],
      ...spec,
    },
    status: {},
  };
}

export function serviceIn(namespace: string, name: string, spec: Service["spec"] = {}): Service {
  return {
    metadata: { namespace, name, uid: name },
    spec: { selector: { app: "cart" }, ...spec },
    status: {},
  };
}

export function requestIn(
  namespace: string,
  spec: Partial<PodCertificateRequest["spec"]> = {},
  name = "request",
): PodCertificateRequest {
  return {
    metadata: { namespace, name, uid: name },
    spec: {
      signerName: podSignerName,
      podName: "cart",
      podUID: "cart",
      serviceAccountName: "buyer",
      serviceAccountUID: "buyer",
      nodeName: "n1",
      nodeUID: "n1",
      stubPKCS10Request: "",
      ...spec,
    },
    status: {},
  };
}
