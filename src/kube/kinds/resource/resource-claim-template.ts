/** Defines ResourceClaimTemplate (resource.k8s.io/v1). */
import type { ResourceClaimTemplate } from "#kube/kinds/types/resource-v1.d.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import { deepEqual } from "../equality.ts";
import { invalid } from "../field-error.ts";
import { goPrinted } from "../go/go-print.ts";
import { defineKind } from "../kind.ts";
import type { AnyKind } from "../kind.ts";
import { templateMetadataErrors } from "../metadata.ts";
import { claimSpecErrors, defaultClaimSpec, dropDisabledClaimFields } from "./claim-spec.ts";
import type { ExpressionCheck } from "./device-fields.ts";

/** `check` verifies that the CEL expressions in device selectors compile. */
export function resourceClaimTemplate(check: ExpressionCheck): AnyKind {
  const validate = ({ spec }: ResourceClaimTemplate) => [
    ...templateMetadataErrors(spec.metadata, "spec.metadata"),
    ...claimSpecErrors(spec.spec, "spec.spec", check),
  ];
  return defineKind<ResourceClaimTemplate>({
    group: "resource.k8s.io",
    version: "v1",
    kind: "ResourceClaimTemplate",
    plural: "resourceclaimtemplates",
    namespaced: true,
    schemaName: "io.k8s.api.resource.v1.ResourceClaimTemplate",
    metadataChecks: ["ValidateObjectMeta", "ValidateObjectMetaUpdate"],
    applyDefaults: ({ spec }) => defaultClaimSpec(spec.spec),
    dropDisabledFields: ({ spec }) => dropDisabledClaimFields(spec.spec),
    validate,
    validateUpdate: (object, old) =>
      deepEqual(object.spec, old.spec)
        ? []
        : [
            ...validate(object),
            invalid("spec", goPrinted("ResourceClaimTemplateSpec", object.spec), "field is immutable"),
          ],
    columns: [nameColumn, ageColumn],
  });
}
