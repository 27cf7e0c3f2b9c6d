/** Defines ResourceClaim (resource.k8s.io/v1). */
import { ageColumn, nameColumn, text } from "../columns.ts";
import { deepEqual } from "../equality.ts";
import { dropGated } from "../feature-gates.ts";
import { type FieldError, invalid } from "../field-error.ts";
import { goPrinted } from "../go/go-print.ts";
import { defineKind } from "../kind.ts";
import type { AnyKind } from "../kind.ts";
import { statusSubresource, withStatus } from "../strategy.ts";
import {
  claimSpecErrors,
  defaultClaimSpec,
  defaultTolerations,
  dropDisabledClaimFields,
} from "./claim-spec.ts";
import { claimStatusErrors, dropDeallocatedDevices } from "./claim-status.ts";
import type { ExpressionCheck } from "./device-fields.ts";
import type { ResourceClaim } from "./types.ts";

const schemaName = "io.k8s.api.resource.v1.ResourceClaim";

export function resourceClaim(check: ExpressionCheck): AnyKind {
  const status = statusSubresource<ResourceClaim>({
    keepMetadata: "written",
    validateUpdate: claimStatusErrors,
  });
  return defineKind<ResourceClaim>({
    group: "resource.k8s.io",
    version: "v1",
    kind: "ResourceClaim",
    plural: "resourceclaims",
    namespaced: true,
    schemaName,
    ...withStatus(schemaName, { generation: false }),
    subresources: {
      status: {
        ...status,
        prepareUpdate(object, old, context) {
          status.prepareUpdate?.(object, old, context);
          dropDeallocatedDevices(object, old);
        },
      },
    },
    applyDefaults(claim) {
      defaultClaimSpec(claim.spec);
      for (const each of claim.status?.allocation?.devices.results ?? [])
        defaultTolerations(each.tolerations);
    },
    dropDisabledFields(claim) {
      dropDisabledClaimFields(claim.spec);
      for (const each of claim.status?.allocation?.devices.results ?? [])
        dropGated("DRAOptionalNodeOperations", each);
    },
    validate: ({ spec }) => claimSpecErrors(spec, "spec", check),
    validateUpdate: ({ spec }, old): FieldError[] =>
      deepEqual(spec, old.spec)
        ? []
        : [invalid("spec", goPrinted("ResourceClaimSpec", spec), "field is immutable")],
    columns: [
      nameColumn,
      text("State", "Whether the claim has devices, and whether they are in use.", stateOf),
      ageColumn,
    ],
  });
}

function stateOf({ metadata, status }: ResourceClaim): string {
  const states = metadata.deletionTimestamp === undefined ? [] : ["deleted"];
  if (status.allocation !== undefined)
    states.push("allocated", ...(status.reservedFor?.length ? ["reserved"] : []));
  return states.join() || "pending";
}
