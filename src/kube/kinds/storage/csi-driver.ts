/** Defines CSIDriver (storage.k8s.io/v1). */
import type { CSIDriver } from "#kube/kinds/types/storage-v1.d.ts";
import { ageColumn, boolean, fieldOf, nameColumn, text } from "../columns.ts";
import { deepEqual } from "../equality.ts";
import { type FieldError, duplicate, invalid, notSupported } from "../field-error.ts";
import { defineKind } from "../kind.ts";
import { bumpGenerationIfChanged } from "../strategy.ts";

const schemaName = "io.k8s.api.storage.v1.CSIDriver";

const groupPolicies = ["File", "None", "ReadWriteOnceWithFSType"];

export const csiDriver = defineKind<CSIDriver>({
  group: "storage.k8s.io",
  version: "v1",
  kind: "CSIDriver",
  plural: "csidrivers",
  namespaced: false,
  schemaName,
  metadataChecks: ["ValidateObjectMetaUpdate"],
  unconditionalUpdate: false,
  prepareUpdate: (object, old) => bumpGenerationIfChanged(object, old),
  applyDefaults({ spec }) {
    spec.attachRequired ??= true;
    spec.podInfoOnMount ??= false;
    spec.storageCapacity ??= false;
    spec.fsGroupPolicy ??= "ReadWriteOnceWithFSType";
    spec.requiresRepublish ??= false;
    spec.seLinuxMount ??= false;
    spec.preventPodSchedulingIfMissing ??= false;
    if ((spec.volumeLifecycleModes ?? []).length === 0) spec.volumeLifecycleModes = ["Persistent"];
  },
  withNewDefaults: (stored) => ({
    ...stored,
    spec: { preventPodSchedulingIfMissing: false, ...stored.spec },
  }),
  validate: validateDriver,
  validateUpdate(object, old) {
    const errors: FieldError[] = [];
    // Upstream misspells the first of these fields.
    for (const [name, field] of [
      ["attachedRequired", "attachRequired"],
      ["volumeLifecycleModes", "volumeLifecycleModes"],
    ] as const)
      if (!deepEqual(object.spec[field], old.spec[field]))
        errors.push(invalid(`spec.${name}`, object.spec[field], "field is immutable"));
    return [...validateDriver(object), ...errors];
  },
  warnings: ({ spec: { tokenRequests = [], serviceAccountTokenInSecrets } }, old) =>
    tokenRequests.length > 0 &&
    serviceAccountTokenInSecrets === undefined &&
    !deepEqual(tokenRequests, old?.spec.tokenRequests)
      ? [
          "spec.serviceAccountTokenInSecrets is unset; if supported by this CSI driver, set to true to prevent possible logging of tokens in volume attributes",
        ]
      : [],
  columns: [
    nameColumn,
    boolean(
      "AttachRequired",
      fieldOf("storage.v1.CSIDriverSpec", "attachRequired"),
      ({ spec }) => spec.attachRequired ?? true,
    ),
    boolean(
      "PodInfoOnMount",
      fieldOf("storage.v1.CSIDriverSpec", "podInfoOnMount"),
      ({ spec }) => spec.podInfoOnMount ?? false,
    ),
    boolean(
      "StorageCapacity",
      fieldOf("storage.v1.CSIDriverSpec", "storageCapacity"),
      ({ spec }) => spec.storageCapacity ?? false,
    ),
    text("TokenRequests", fieldOf("storage.v1.CSIDriverSpec", "tokenRequests"), ({ spec }) => {
      const audiences = (spec.tokenRequests ?? []).map((each) => each.audience);
      return audiences.length === 0 ? "<unset>" : audiences.join(",");
    }),
    boolean(
      "RequiresRepublish",
      fieldOf("storage.v1.CSIDriverSpec", "requiresRepublish"),
      ({ spec }) => spec.requiresRepublish ?? false,
    ),
    text(
      "Modes",
      fieldOf("storage.v1.CSIDriverSpec", "volumeLifecycleModes"),
      ({ spec }) => (spec.volumeLifecycleModes ?? []).join(",") || "<none>",
    ),
    ageColumn,
  ],
});

function validateDriver({ spec }: CSIDriver): FieldError[] {
  const errors: FieldError[] = [];
  if (spec.fsGroupPolicy !== undefined && !groupPolicies.includes(spec.fsGroupPolicy))
    errors.push(notSupported("spec.fsGroupPolicy", spec.fsGroupPolicy, groupPolicies));
  const seen = new Set<string>();
  for (const [index, { audience, expirationSeconds: seconds }] of (spec.tokenRequests ?? []).entries()) {
    const path = `spec.tokenRequests[${index}]`;
    if (seen.has(audience)) {
      errors.push(duplicate(`${path}.audience`, audience));
      continue;
    }
    seen.add(audience);
    if (seconds === undefined) continue;
    if (seconds < 600)
      errors.push(
        invalid(`${path}.expirationSeconds`, seconds, "may not specify a duration less than 10 minutes"),
      );
    if (seconds > 2 ** 32)
      errors.push(
        invalid(`${path}.expirationSeconds`, seconds, "may not specify a duration larger than 2^32 seconds"),
      );
  }
  for (const mode of spec.volumeLifecycleModes ?? [])
    if (mode !== "Persistent" && mode !== "Ephemeral")
      errors.push(notSupported("spec.volumeLifecycleModes", mode, ["Persistent", "Ephemeral"]));
  const { nodeAllocatableUpdatePeriodSeconds: period, serviceAccountTokenInSecrets: inSecrets } = spec;
  if (period !== undefined && period < 10)
    errors.push(
      invalid(
        "spec.nodeAllocatableUpdatePeriodSeconds",
        period,
        "must be greater than or equal to 10 seconds",
      ),
    );
  if (inSecrets !== undefined && seen.size === 0)
    errors.push(
      invalid(
        "spec.serviceAccountTokenInSecrets",
        inSecrets,
        "serviceAccountTokenInSecrets is set but no tokenRequests are specified",
      ),
    );
  return errors;
}
