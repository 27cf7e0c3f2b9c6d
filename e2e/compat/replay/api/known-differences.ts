/** Lists the accepted differences between Trivet and the recorded API scenarios. */
import type { KnownDifferences } from "../report.ts";

/** The recordings are of 1.36. Since 1.37, a CSINode has a status, which is empty. */
const csiNodeStatus = /: body(\.items\.\d+|\.rows\.0\.object)?\.status$/;
const csiNodeScenarios = [
  "apply/kinds/storage.k8s.io-CSINode",
  "list/field-selectors/storage.k8s.io-CSINode",
  ...["count", "create-full", "delete", "deletecollection", "generate-name", "names", "update"].map(
    (name) => `crud/storage.k8s.io/CSINode/${name}`,
  ),
];
const submittedGeneration = /^with creationTimestamp, generation, selfLink: body\.metadata\.generation$/;
const zeroMinimum = /^min zero: body\.(message$|details\.causes\.)/;

/** The fields in which Trivet is known to differ; see docs/reference/compatibility.md. The rest of these scenarios must match. */
export const knownDifferences: KnownDifferences = {
  ...Object.fromEntries(csiNodeScenarios.map((name) => [`api/${name}.json`, csiNodeStatus])),
  // These two errors quote the CSINode.
  "api/crud/storage.k8s.io/CSINode/patch.json": new RegExp(
    `${csiNodeStatus.source}|^change (kind|apiVersion): .*\\.message$`,
  ),
  // These three steps compare the CSINode as text.
  "api/formats/kinds/storage.k8s.io-CSINode.json": new RegExp(
    `${csiNodeStatus.source}|^(as yaml|list as yaml|pretty): body$`,
  ),
  // 1.37 adds ClusterTrustBundles and PodCertificateRequests, and two rules for them around the last rule of nodes.
  "api/discovery/legacy/certificates.k8s.io-v1.json": /^(resources|with slash): body\.resources\.[3-5]$/,
  "api/auth/bootstrap/system-node.json": /^read: body\.rules\.2[4-6]\b/,
  // Since 1.37, an autoscaler starts with generation 1, and a minimum of zero is not an error of its own.
  "api/crud/autoscaling-v1/HorizontalPodAutoscaler/names.json": submittedGeneration,
  "api/crud/autoscaling-v2/HorizontalPodAutoscaler/names.json": submittedGeneration,
  "api/validation/autoscaling-v1/HorizontalPodAutoscaler/special.json": zeroMinimum,
  "api/validation/autoscaling-v2/HorizontalPodAutoscaler/special.json": zeroMinimum,
  // kube-apiserver stores a new version for a write that changes nothing.
  "api/apply/kinds/batch-Job.json": /: body\.metadata\.resourceVersion$/,
  "api/crud/certificates.k8s.io/CertificateSigningRequest/status.json": /: body\.metadata\.resourceVersion$/,
  "api/watch/kinds/certificates.k8s.io-CertificateSigningRequest.json":
    /\.metadata\.resourceVersion$|^watch from the list: events\.[2-5]\b/,
  // Since 1.37, the scheduler reads DeviceTaintRules, slices are selected by pool, and this error is at `default`.
  "api/auth/bootstrap/system-kube-scheduler.json": /^read: body\.rules\.2[67]\b/,
  "api/list/field-selectors/resource.k8s.io-ResourceSlice.json": /^spec\.pool\.name=p: /,
  "api/validation/resource.k8s.io/ResourceSlice/wrong-types-1.json":
    /requestPolicy\.default = 7: body\.(message|details\.causes\.0\.field)$/,
  // The server reports 1.37.
  "api/auth/anonymous/paths.json": /^\/version: body\.\$only\.minor$/,
  "api/discovery/legacy/roots.json": /^\/version: body\.\$only\.minor$/,
  // 1.37 adds the last group, storagemigration.k8s.io.
  "api/discovery/legacy/apis.json": /^\/apis\/?: body\.groups\.20$/,
  // The message quotes the Dangling condition, which in Trivet is written by a controller.
  "api/crud/flowcontrol.apiserver.k8s.io/FlowSchema/patch.json": /^change (kind|apiVersion): .*\.message$/,
  // Trivet removes the clean-up finalizer sooner if the CRD has no objects. 1.37 writes "precondition" in lower case.
  "api/crud/apiextensions.k8s.io/CustomResourceDefinition/delete.json":
    /: body\.metadata\.finalizers\.2$|^\w+ precondition fails: body\.message$/,
  // 1.37 has new columns after the name.
  "api/formats/kinds/apiextensions.k8s.io-CustomResourceDefinition.json":
    /: body\.(columnDefinitions|rows\.0\.cells)\.[1-7]\b/,
  // 1.37 rewords the errors for malformed patches.
  "api/apply/errors/requests.json": /^bad (json|yaml): body\.message$/,
  "api/patch/general/bodies.json":
    /^((json|merge|smp): (empty|text|broken|yaml)|apply: (text|list|number|broken)): body\.message$/,
  "api/patch/merge/objects.json": /^(broken|empty|yaml): body\.message$/,
  "api/validation/general/field-validation-strict.json": /^apply without unknown: body\.message$/,
  // In 1.37, a resize that omits the pod-level resources keeps them, without their field managers.
  "api/subresources/resize/pod-level.json": /^removed: |^read: body\.metadata\.managedFields\./,
  // 1.37 accepts the seLinuxChangePolicy "MountOption". The additional pod shifts the numbers of later placeholders.
  "api/validation/core/Pod/special-groups-and-labels.json":
    /^change policy (mount: |unknown: .*\.message$|recursive: .*\.(uid|volume(Mount)?s\.0\.name)$)/,
};
