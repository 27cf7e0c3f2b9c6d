/** Defines StatefulSet (apps/v1). */
import { dropGated } from "../feature-gates.ts";
import { dropDisabledPodFields } from "../core/pod-spec.ts";
import type { StatefulSet, StatefulSetSpec } from "#kube/kinds/types/apps-v1.d.ts";
import { ageColumn, nameColumn, text } from "../columns.ts";
import { copyOf, deepEqual } from "../equality.ts";
import { claimSpecWarnings } from "../deprecations.ts";
import { forbidden } from "../field-error.ts";
import { defineKind } from "../kind.ts";
import { dnsLabelErrors, nameRule } from "../names.ts";
import type { WithSpec } from "../object.ts";
import { defaultPodTemplate } from "../core/pod-template-spec.ts";
import { scaleSubresource, statusSubresource, withStatus } from "../strategy.ts";
import {
  collisionErrors,
  containerColumns,
  replicaScale,
  replicaStatusErrors,
  workloadWarnings,
} from "./workload.ts";
import { validateStatefulSetSpec } from "./stateful-set-spec.ts";

const schemaName = "io.k8s.api.apps.v1.StatefulSet";

type StatefulSetObject = WithSpec<StatefulSet>;

const templateWarnings = workloadWarnings<StatefulSetObject>(({ spec }) => spec.template, false);

export const statefulSet = defineKind<StatefulSetObject>({
  group: "apps",
  version: "v1",
  kind: "StatefulSet",
  plural: "statefulsets",
  shortNames: ["sts"],
  categories: ["all"],
  namespaced: true,
  schemaName,
  metadataChecks: ["ValidateObjectMetaUpdate"],
  ...withStatus(schemaName),
  validateName: nameRule(dnsLabelErrors),
  dropDisabledFields({ spec }) {
    dropDisabledPodFields(spec.template?.spec);
    for (const claim of spec.volumeClaimTemplates ?? []) dropGated("CSIVolumeHealth", claim.status);
  },
  applyDefaults({ spec }) {
    spec.podManagementPolicy ||= "OrderedReady";
    const strategy = (spec.updateStrategy ??= {});
    if (!strategy.type) {
      strategy.type = "RollingUpdate";
      strategy.rollingUpdate ??= {};
    }
    if (strategy.type === "RollingUpdate" && strategy.rollingUpdate !== undefined) {
      strategy.rollingUpdate.partition ??= 0;
      strategy.rollingUpdate.maxUnavailable ??= 1;
    }
    const retention = (spec.persistentVolumeClaimRetentionPolicy ??= {});
    retention.whenDeleted ||= "Retain";
    retention.whenScaled ||= "Retain";
    spec.replicas ??= 1;
    spec.revisionHistoryLimit ??= 10;
    defaultPodTemplate(spec.template);
    for (const claim of spec.volumeClaimTemplates ?? []) {
      claim.apiVersion = "v1";
      claim.kind = "PersistentVolumeClaim";
      claim.spec ??= {};
      claim.spec.volumeMode ??= "Filesystem";
      Object.assign(claim, { status: { ...claim.status, phase: claim.status?.phase || "Pending" } });
    }
  },
  withNewDefaults(stored) {
    const { type, rollingUpdate } = stored.spec.updateStrategy ?? {};
    if (type !== "RollingUpdate" || rollingUpdate === undefined) return stored;
    const updateStrategy = { type, rollingUpdate: { maxUnavailable: 1, ...rollingUpdate } };
    return { ...stored, spec: { ...stored.spec, updateStrategy } };
  },
  validate: ({ spec }) => validateStatefulSetSpec(spec, { immutableFields: true, pod: true }),
  validateUpdate(object, old) {
    // An object that was stored before these checks existed must remain possible to scale, fix and delete.
    const errorsOf = (spec: StatefulSetSpec, pod: boolean) =>
      validateStatefulSetSpec(spec, { immutableFields: false, pod });
    const errors = errorsOf(object.spec, errorsOf(old.spec, true).length === 0);
    const munged = copyOf(object.spec);
    for (const field of [
      "replicas",
      "template",
      "updateStrategy",
      "minReadySeconds",
      "ordinals",
      "revisionHistoryLimit",
      "persistentVolumeClaimRetentionPolicy",
    ] as const) {
      if (old.spec[field] === undefined) delete munged[field];
      else (munged as Record<string, unknown>)[field] = old.spec[field];
    }
    if (!deepEqual(munged, old.spec))
      errors.push(
        forbidden(
          "spec",
          "updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', 'updateStrategy', 'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden",
        ),
      );
    return errors;
  },
  warnings: (object, old) => [
    ...templateWarnings(object, old),
    ...(object.spec.volumeClaimTemplates ?? []).flatMap(({ spec }, index) =>
      // Upstream uses a different field path for this warning on update.
      claimSpecWarnings(spec ?? {}, `spec.volumeClaimTemplates[${index}]${old === undefined ? "" : ".Spec"}`),
    ),
    ...((object.spec.revisionHistoryLimit ?? 0) < 0
      ? [
          "spec.revisionHistoryLimit: a negative value retains all historical revisions; a value >= 0 is recommended",
        ]
      : []),
  ],
  subresources: {
    scale: scaleSubresource,
    status: statusSubresource<StatefulSetObject>({
      validateUpdate: ({ status }, old) => [
        ...replicaStatusErrors(
          status,
          [
            "replicas",
            "readyReplicas",
            "currentReplicas",
            "updatedReplicas",
            "availableReplicas",
            "observedGeneration",
            "collisionCount",
          ],
          ["readyReplicas", "currentReplicas", "updatedReplicas", "availableReplicas"],
          "status.readyReplicas",
        ),
        ...collisionErrors(status, old.status),
      ],
    }),
  },
  scale: replicaScale,
  columns: [
    nameColumn,
    text(
      "Ready",
      "The number of ready pods out of the desired number.",
      ({ spec, status }) => `${status?.readyReplicas ?? 0}/${spec.replicas ?? 0}`,
    ),
    ageColumn,
    ...containerColumns<StatefulSetObject>(({ spec }) => spec.template),
  ],
});
