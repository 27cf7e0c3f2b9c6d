/** Names the admission plugins that settings can refer to. The others are Trivet's own, and always run. */

/** Maps each name to the guarantee of Trivet that is lost without the plugin. */
export const admissionSwitches: Readonly<Record<string, string | undefined>> = {
  CertificateApproval: "whoever may approve a certificate request may do so for every signer",
  CertificateSigning: "whoever may sign a certificate request may do so for every signer",
  CertificateSubjectRestriction: "certificates can be requested for system:masters",
  ClusterTrustBundleAttest: "whoever may write a ClusterTrustBundle may do so for every signer",
  DefaultIngressClass: undefined,
  DefaultStorageClass: undefined,
  DefaultTolerationSeconds: "pod-failover does not apply to new pods",
  DenyServiceExternalIPs: undefined,
  LimitRanger: undefined,
  MutatingAdmissionPolicy: "mutating policies are ignored",
  MutatingAdmissionWebhook: "mutating webhooks are ignored",
  NamespaceLifecycle: "system namespaces can be deleted",
  NodeDeclaredFeatureValidator: undefined,
  NodeRestriction: "a node can change the objects of other nodes",
  PersistentVolumeClaimResize: undefined,
  PodResizeValidator: undefined,
  PodSecurity: "Pod Security Standards are not enforced",
  PodTopologyLabels: undefined,
  Priority: "a pod can choose any priority",
  ResourceQuota: "quotas are not enforced",
  RuntimeClass: undefined,
  ServiceAccount: undefined,
  StorageObjectInUseProtection: "new volumes can be deleted while pods use them",
  TaintNodesByCondition: undefined,
  ValidatingAdmissionPolicy: "validating policies are ignored",
  ValidatingAdmissionWebhook: "validating webhooks are ignored",
};

/** The plugins that run only if `enable-admission-plugins` names them. */
export const optionalPlugins: readonly string[] = ["DenyServiceExternalIPs"];

export function admissionWarnings(node: string, disabled: readonly string[] = []): string[] {
  return disabled.flatMap((name) => {
    const loss = admissionSwitches[name];
    return loss === undefined ? [] : `the admission plugin ${name} is disabled on ${node}, so ${loss}`;
  });
}
