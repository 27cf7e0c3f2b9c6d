/** Builds the list of admission plugins, in upstream's order. */
import type { Backend } from "#lib/backend/backend.ts";
import type { Metrics } from "#lib/base/metrics.ts";
import type { Clock, Logger, Random } from "#lib/base/ports.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { WatchHub } from "#apiserver/registry/cache/watch-hub.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import type { AdmissionPlugin } from "./admission.ts";
import { mutatingAdmissionPolicy } from "./mutating-admission-policy.ts";
import { namespaceLifecycle } from "./namespace-lifecycle.ts";
import { validatingAdmissionPolicy } from "./validating-admission-policy.ts";
import type { Authorizer } from "#apiserver/auth/authorizer.ts";
import type { RbacAuthorizer } from "#apiserver/auth/rbac.ts";
import {
  certificateApproval,
  certificateSigning,
  certificateSubjectRestriction,
  clusterTrustBundleAttest,
  podCertificateSigning,
} from "./certificates.ts";
import { claimResize } from "./claim-resize.ts";
import { deviceClaims } from "./device-claims.ts";
import { denyServiceExternalIPs, serviceExternalAddresses } from "./external-addresses.ts";
import { hostOwnership } from "./host-ownership/plugin.ts";
import { limitRanger } from "./limit-ranger.ts";
import { nodeDeclaredFeatures, podResize, podTopologyLabels } from "./pod-node.ts";
import { podSecurity } from "./pod-security/pod-security.ts";
import { policyParameters } from "./policy-parameters.ts";
import { resourceQuota } from "./resource-quota.ts";
import { rbacEscalation } from "./rbac-escalation.ts";
import { nodeRestriction } from "./node-restriction/node-restriction.ts";
import { defaultTolerations } from "./default-tolerations.ts";
import { priority, runtimeClass, taintNewNodes } from "./pod-defaults.ts";
import { serviceAccount } from "./service-account.ts";
import { mutatingWebhooks, validatingWebhooks } from "./webhooks/admission-webhooks.ts";
import type { WebhookClient } from "./webhooks/webhook-client.ts";
import {
  defaultIngressClassPlugin,
  defaultStorageClassPlugin,
  storageObjectInUseProtection,
} from "./storage.ts";

export function admissionPlugins(options: {
  registry: ResourceRegistry;
  hub: WatchHub;
  random: Random;
  rbac: RbacAuthorizer;
  authorizer: Authorizer;
  backend: Backend;
  clock: Clock;
  client: WebhookClient;
  logger: Logger;
  metrics: Metrics;
  hasControllers: boolean;
  extra: readonly AdmissionPlugin[];
}): AdmissionPlugin[] {
  const { registry, hub, random, authorizer } = options;
  return [
    deviceClaims(registry, hub, authorizer),
    namespaceLifecycle(registry, hub),
    limitRanger(registry),
    serviceAccount(registry, hub, random),
    nodeRestriction(registry, authorizer),
    taintNewNodes,
    podSecurity(registry),
    priority(registry),
    defaultTolerations(registry, options.hasControllers),
    defaultStorageClassPlugin(registry),
    storageObjectInUseProtection,
    claimResize(registry),
    runtimeClass(registry),
    certificateApproval(authorizer),
    certificateSigning(authorizer),
    podCertificateSigning(authorizer),
    clusterTrustBundleAttest(authorizer),
    certificateSubjectRestriction,
    defaultIngressClassPlugin(registry),
    denyServiceExternalIPs,
    podTopologyLabels(registry),
    nodeDeclaredFeatures(registry),
    podResize(registry),
    ...options.extra,
    serviceExternalAddresses(authorizer),
    hostOwnership(registry, hub, authorizer),
    rbacEscalation(options),
    policyParameters(registry, authorizer),
    mutatingAdmissionPolicy(registry, authorizer),
    mutatingWebhooks(options),
    validatingAdmissionPolicy(registry, authorizer),
    validatingWebhooks(options),
    resourceQuota(options),
  ];
}

/** A policy or webhook that cannot be decrypted must not count as absent. The returned check throws while one exists. */
export function unreadableRulesCheck(registry: ResourceRegistry): () => void {
  const rules = [...registry.all()].filter(({ kind }) => kind.group === "admissionregistration.k8s.io");
  return () => {
    for (const { stored, kind } of rules)
      if (stored !== undefined && stored.cache.unreadable.size > 0)
        throw new StatusError(
          "ServiceUnavailable",
          `not yet ready to handle request: ${kind.plural} cannot be decrypted`,
        );
  };
}
