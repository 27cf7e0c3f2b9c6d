/** Lists the controllers that the leader runs, and supplies their dependencies. */
import type { Controller } from "#control-plane/controllers/controller.ts";
import { attachDetachController } from "#control-plane/controllers/volumes/attach-detach.ts";
import { bootstrapSignerController } from "#control-plane/controllers/access/bootstrap-signer.ts";
import { bootstrapTokenCleanerController } from "#control-plane/controllers/access/bootstrap-token-cleaner.ts";
import { certificateApprovingController } from "#control-plane/controllers/access/certificate-approving.ts";
import { certificateCleanerController } from "#control-plane/controllers/access/certificate-cleaner.ts";
import { certificateSigningController } from "#control-plane/controllers/access/certificate-signing.ts";
import { claimReservationController } from "#control-plane/controllers/devices/claim-reservations.ts";
import { claimTemplateController } from "#control-plane/controllers/devices/claim-templates.ts";
import { cronJobController } from "#control-plane/controllers/workloads/cron-job.ts";
import { daemonSetController } from "#control-plane/controllers/workloads/daemon-set.ts";
import { deploymentController } from "#control-plane/controllers/workloads/deployment.ts";
import { deviceTaintEvictionController } from "#control-plane/controllers/devices/device-taint-eviction.ts";
import { disruptionController } from "#control-plane/controllers/scaling/disruption-budget.ts";
import { endpointSliceMirroringController } from "#control-plane/controllers/services/endpoint-slice-mirroring.ts";
import { endpointSliceController } from "#control-plane/controllers/services/endpoint-slice.ts";
import { endpointsController } from "#control-plane/controllers/services/endpoints.ts";
import { ephemeralVolumeController } from "#control-plane/controllers/volumes/ephemeral-volume.ts";
import { eventExpiryController } from "#control-plane/controllers/event-expiry.ts";
import { fastFailoverController } from "#control-plane/controllers/fencing/fast-failover.ts";
import { fencingController } from "#control-plane/controllers/fencing/fencing.ts";
import { fencingRequestController } from "#control-plane/controllers/fencing/request.ts";
import { flowSchemaController } from "#control-plane/controllers/flow-schema.ts";
import { GarbageCollector } from "#control-plane/controllers/garbage-collector.ts";
import { horizontalAutoscalerController } from "#control-plane/controllers/scaling/horizontal-autoscaler.ts";
import { jobController } from "#control-plane/controllers/workloads/job.ts";
import { leaderLeaseController } from "#control-plane/controllers/leader-lease.ts";
import { namespaceController } from "#control-plane/controllers/namespace.ts";
import { nodeIpamController } from "#control-plane/controllers/nodes/node-ipam.ts";
import { nodeLifecycleController } from "#control-plane/controllers/nodes/node-lifecycle.ts";
import type { NodeSignalSource } from "#control-plane/controllers/nodes/node-signals.ts";
import { nodeTtlController } from "#control-plane/controllers/nodes/node-ttl.ts";
import { podGarbageCollector } from "#control-plane/controllers/nodes/pod-gc.ts";
import { replicaSetController } from "#control-plane/controllers/workloads/replica-set.ts";
import { replicationControllerController } from "#control-plane/controllers/workloads/replication-controller.ts";
import { resourceQuotaController } from "#control-plane/controllers/resource-quota.ts";
import { roleAggregationController } from "#control-plane/controllers/access/role-aggregation.ts";
import { clusterInfoController } from "#control-plane/controllers/access/cluster-info.ts";
import { podCertificateCleanerController } from "#control-plane/controllers/access/pod-certificate-cleaner.ts";
import { servingTrustBundleController } from "#control-plane/controllers/access/serving-trust-bundle.ts";
import { rootCaController } from "#control-plane/controllers/access/root-ca.ts";
import { serviceAllocationController } from "#control-plane/controllers/services/service-allocation.ts";
import { serviceCidrController } from "#control-plane/controllers/services/service-cidr.ts";
import { serviceAccountTokenController } from "#control-plane/controllers/access/service-account-token.ts";
import { serviceAccountController } from "#control-plane/controllers/access/service-account.ts";
import { statefulSetController } from "#control-plane/controllers/workloads/stateful-set.ts";
import { storageMigrationController } from "#control-plane/controllers/storage-migration.ts";
import { taintEvictionController } from "#control-plane/controllers/nodes/taint-eviction.ts";
import { ttlAfterFinishedController } from "#control-plane/controllers/workloads/ttl-after-finished.ts";
import { validatingPolicyStatusController } from "#control-plane/controllers/access/validating-policy-status.ts";
import { loadBalancerFinalizerController } from "#control-plane/controllers/load-balancer/finalizer.ts";
import { loadBalancerController } from "#control-plane/controllers/load-balancer/load-balancer.ts";
import { volumeBinderController } from "#control-plane/controllers/volumes/volume-binder.ts";
import { volumeExpanderController } from "#control-plane/controllers/volumes/volume-expander.ts";
import {
  claimProtectionController,
  volumeProtectionController,
  attributesClassProtectionController,
} from "#control-plane/controllers/volumes/volume-protection.ts";
import { rebalanceController } from "#control-plane/resilience/rebalancer.ts";
import type { ManagerOptions } from "./options.ts";
import { schedulerReads, snapshotOf } from "./scheduler-cache.ts";

export function controllersFor(
  options: ManagerOptions,
  term: number,
  signals?: NodeSignalSource,
  runsScheduler = (): boolean => true,
): Controller[] {
  return [
    deploymentController,
    replicaSetController,
    statefulSetController,
    daemonSetController(),
    replicationControllerController,
    jobController(),
    cronJobController,
    ttlAfterFinishedController,
    disruptionController,
    rebalanceController({ reads: schedulerReads, snapshotOf }),
    horizontalAutoscalerController(),
    endpointsController(),
    endpointSliceController(),
    endpointSliceMirroringController,
    namespaceController,
    serviceAccountController,
    serviceAccountTokenController(options.trust),
    rootCaController(options.trust),
    new GarbageCollector(),
    eventExpiryController,
    resourceQuotaController,
    roleAggregationController,
    volumeBinderController,
    claimProtectionController,
    volumeProtectionController,
    attributesClassProtectionController,
    ephemeralVolumeController,
    attachDetachController(),
    volumeExpanderController,
    claimTemplateController,
    claimReservationController,
    deviceTaintEvictionController(),
    nodeLifecycleController(signals),
    nodeIpamController(options.clusterCidr),
    nodeTtlController(),
    taintEvictionController(),
    podGarbageCollector(),
    fencingRequestController,
    fencingController(signals),
    fastFailoverController(signals),
    ...(options.certificates === undefined
      ? []
      : [
          certificateApprovingController,
          certificateSigningController(options.trust),
          servingTrustBundleController(options.trust),
        ]),
    certificateCleanerController,
    podCertificateCleanerController,
    bootstrapTokenCleanerController,
    clusterInfoController(options.trust),
    bootstrapSignerController,
    validatingPolicyStatusController,
    flowSchemaController,
    storageMigrationController(),
    serviceAllocationController({
      serviceCidr: options.serviceCidr,
      nodePorts: options.nodePorts ?? { first: 30000, last: 32767 },
    }),
    serviceCidrController,
    loadBalancerController,
    loadBalancerFinalizerController,
    leaderLeaseController(`${options.nodeName}_${term}`, runsScheduler),
  ];
}
