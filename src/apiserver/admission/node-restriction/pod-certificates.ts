/**
 * Restricts a node's PodCertificateRequests. Signers trust the pod, ServiceAccount and node that a request names, so each
 * must be that of a pod on the requesting node.
 */
import { resourceAttributes } from "#apiserver/auth/authorizer.ts";
import { cachedObject } from "#apiserver/registry/stored.ts";
import { isMirrorPod, podSpecOf } from "#kube/kinds/core/pod-references.ts";
import { goQuote as quote } from "#kube/kinds/go/strconv.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { PodCertificateRequestSpec } from "#kube/kinds/types/certificates-v1.d.ts";
import { unclassifiedError } from "#lib/base/status.ts";
import type { AdmissionRequest } from "../admission.ts";
import type { Caller, DenyReason } from "./caller.ts";

/** A mismatch that a lagging cache can cause is an internal error instead of Forbidden, so that the kubelet retries. */
export function checkPodCertificateRequest(request: AdmissionRequest, caller: Caller): DenyReason {
  const { operation, namespace, object } = request;
  if (operation !== "CREATE") return `unexpected operation ${operation}`;
  const spec = object!["spec"] as PodCertificateRequestSpec;
  const { nodeName, podName, serviceAccountName: accountName } = spec;
  if (nodeName !== caller.node)
    return `PodCertificateRequest.Spec.NodeName=${quote(nodeName)}, which is not the requesting node ${quote(caller.node)}`;
  const podKey = quote(`${namespace}/${podName}`);
  const subject = `PodCertificateRequest for pod ${podKey}`;
  const read = (resource: string, name: string, description: string): KubeObject => {
    const found = cachedObject(caller.registry, "", `${resource}s`, namespace, name);
    if (found !== undefined) return found;
    throw unclassifiedError(
      `while retrieving ${description} named in the PodCertificateRequest: ${resource} ${quote(name)} not found`,
    );
  };

  const { uid: nodeUid = "" } = read("node", nodeName, `node ${quote(nodeName)}`).metadata;
  if (spec.nodeUID !== nodeUid)
    throw unclassifiedError(
      `${subject} names node UID ${quote(spec.nodeUID)}, inconsistent with the running node (${quote(nodeUid)})`,
    );

  const pod = read("pod", podName, `pod ${podKey}`);
  const { uid: podUid = "" } = pod.metadata;
  const { nodeName: podNode, serviceAccountName: podAccount = "" } = podSpecOf(pod);
  if (spec.podUID !== podUid)
    throw unclassifiedError(
      `${subject} contains pod UID (${quote(spec.podUID)}) which differs from running pod ${quote(podUid)}`,
    );
  if (podNode !== nodeName)
    return `pod ${podKey} is not running on node ${quote(nodeName)} named in the PodCertificateRequest`;
  if (isMirrorPod(pod)) return `pod ${podKey} is a mirror pod`;
  if (accountName !== podAccount)
    return `${subject} contains serviceAccountName (${quote(accountName)}) that differs from running pod (${quote(podAccount)})`;

  const account = read(
    "serviceaccount",
    accountName,
    `service account ${quote(`${namespace}/${accountName}`)}`,
  );
  const { uid: accountUid = "" } = account.metadata;
  if (spec.serviceAccountUID !== accountUid)
    throw unclassifiedError(
      `${subject} names service account UID ${quote(spec.serviceAccountUID)}, which differs from the running service account (${quote(accountUid)})`,
    );
  return checkSigner(request, caller, pod, spec);
}

/** A node may name only a signer in the pod's volumes, unless RBAC allows another, such as for a CSI driver. */
function checkSigner(
  { user, namespace }: AdmissionRequest,
  { authorizer }: Caller,
  pod: KubeObject,
  { signerName, podName, serviceAccountName }: PodCertificateRequestSpec,
): DenyReason {
  const sources = (podSpecOf(pod).volumes ?? []).flatMap(({ projected }) => projected?.sources ?? []);
  if (sources.some(({ podCertificate }) => podCertificate?.signerName === signerName)) return false;
  const { allowed, error } = authorizer.authorize(
    resourceAttributes(user, "request-serviceaccounts-podcertificate-signer", {
      group: "certificates.k8s.io",
      resource: signerName.replaceAll("/", ":"),
      namespace,
      name: serviceAccountName,
    }),
  );
  if (allowed) return false;
  return error === undefined
    ? `pod ${quote(`${namespace}/${podName}`)} does not mount a podCertificate projected volume for signer ${quote(signerName)}`
    : `error authorizing ${user.name} to request podcertificaterequests for signer ${quote(signerName)}: ${error}`;
}
