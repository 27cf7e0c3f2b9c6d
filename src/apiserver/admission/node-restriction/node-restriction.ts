/**
 * NodeRestriction: a node can modify only its own objects, and cannot make changes that would let it read more through
 * the Node authorizer. The plugin runs before webhooks and policies, so it checks the object as the node sent it.
 */
import type { Authorizer } from "#apiserver/auth/authorizer.ts";
import { withDecisions } from "#apiserver/auth/authorizer.ts";
import { qualifiedResourceName } from "#lib/base/status.ts";
import { deepEqual } from "#kube/kinds/equality.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { nodeNameOf } from "#kube/contracts/node-identity.ts";
import type { AdmissionPlugin, AdmissionRequest } from "../admission.ts";
import { subjectValues } from "../request-subject.ts";
import type { Caller, DenyReason } from "./caller.ts";
import { checkNodeWrite } from "./nodes.ts";
import { checkPodCertificateRequest } from "./pod-certificates.ts";
import { checkPodWrite } from "./pods.ts";
import { checkTokenRequest } from "./tokens.ts";
import { checkReplicatedVolume } from "./replicated-volumes.ts";
import { rejection } from "../rejection.ts";

const checks = new Map<string, (request: AdmissionRequest, caller: Caller) => DenyReason>([
  ["pods", checkPodWrite],
  ["nodes", checkNodeWrite],
  ["serviceaccounts", checkTokenRequest],
  ["persistentvolumeclaims", checkPvc],
  ["leases.coordination.k8s.io", checkLease],
  ["csinodes.storage.k8s.io", ({ name }, { node }) => name !== node && nameMismatch("CSINode")],
  ["resourceslices.resource.k8s.io", checkResourceSlice],
  ["endpointslices.discovery.k8s.io", checkEndpointSlice],
  ["certificatesigningrequests.certificates.k8s.io", checkCsr],
  ["podcertificaterequests.certificates.k8s.io", checkPodCertificateRequest],
  ["replicatedvolumes.storage.trivet.dev", checkReplicatedVolume],
]);

export function nodeRestriction(registry: ResourceRegistry, authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "NodeRestriction",
    admit(request, reinvocation) {
      const node = nodeNameOf(request.user);
      if (node === undefined || reinvocation.isReinvocation) return undefined;
      const { groupResource } = request.resource;
      return withDecisions(authorizer, (cachedAuthorizer) => {
        const reason =
          node === ""
            ? `could not determine node from user "${request.user.name}"`
            : checks.get(qualifiedResourceName(groupResource))?.(request, {
                node,
                registry,
                authorizer: cachedAuthorizer,
              });
        if (reason) throw rejection(request, reason);
      });
    },
  };
}

function checkPvc({ subresource, object, old }: AdmissionRequest, { node }: Caller): DenyReason {
  if (subresource !== "status") return "may only update PVC status";
  return (
    !deepEqual(withoutResizing(object!), withoutResizing(old!)) &&
    `node "${node}" is not allowed to update fields other than status.quantity and status.conditions`
  );
}

function withoutResizing({ metadata, spec, status }: KubeObject): object {
  const resizing = {
    capacity: null,
    conditions: null,
    allocatedResources: null,
    allocatedResourceStatuses: null,
  };
  return {
    metadata: { ...metadata, resourceVersion: null, managedFields: null },
    spec,
    status: { ...(status as object), ...resizing },
  };
}

function checkLease({ namespace, name }: AdmissionRequest, { node }: Caller): DenyReason {
  if (namespace !== "kube-node-lease")
    return 'can only access leases in the "kube-node-lease" system namespace';
  return name !== node && nameMismatch("node lease");
}

function nameMismatch(kind: string): string {
  return `can only access ${kind} with the same name as the requesting node`;
}

/** Updates need no check: spec.nodeName is immutable, and the authorizer has already checked it. */
function checkResourceSlice({ operation, object, old }: AdmissionRequest, { node }: Caller): DenyReason {
  const spec: { nodeName?: string } = (object ?? old)?.["spec"] ?? {};
  if (operation === "UPDATE" || spec.nodeName === node) return false;
  return `can only ${operation.toLowerCase()} ResourceSlice with the same NodeName as the requesting node`;
}

function checkEndpointSlice({ name, object }: AdmissionRequest, { node }: Caller): DenyReason {
  const isKubeDns =
    object === undefined || object.metadata.labels?.["kubernetes.io/service-name"] === "kube-dns";
  return (
    !(isKubeDns && name === `kube-dns-${node}`) &&
    `node "${node}" can only publish its own EndpointSlice for the kube-dns Service`
  );
}

function checkCsr({ operation, object, user }: AdmissionRequest): DenyReason {
  const { signerName = "", request = "" }: { signerName?: string; request?: string } = object?.["spec"] ?? {};
  const signers = ["kubernetes.io/kubelet-serving", "kubernetes.io/kube-apiserver-client-kubelet"];
  if (operation !== "CREATE" || !signers.includes(signerName)) return false;
  return (
    subjectValues(request, "commonName")?.join() !== user.name &&
    `can only create a node CSR with CN=${user.name}`
  );
}
