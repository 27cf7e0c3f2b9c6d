/**
 * Adds the registry strategy to the CustomResourceDefinition kind. It is defined here because it depends on CRD
 * validation.
 */
import { invalid } from "#kube/kinds/field-error.ts";
import type { FieldError } from "#kube/kinds/field-error.ts";
import type { AnyKind } from "#kube/kinds/kind.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { cloneJson } from "#lib/base/json.ts";
import { cleanupFinalizer, hasInvalidCaBundle, isEstablished } from "./crd.ts";
import type { CrdCondition, CustomResourceDefinition } from "./crd.ts";
import { schemaWarnings } from "./schema-warnings.ts";
import { withCondition } from "./plan-status.ts";
import { validateCrd, validateCrdUpdate, validateNames } from "./validate-crd.ts";

/** Extends the built-in kind with CRD defaulting and validation. */
export function withCrdStrategy(base: AnyKind): AnyKind {
  return {
    ...base,
    unconditionalUpdate: false,
    applyDefaults(object: KubeObject) {
      applyCrdDefaults(object as CustomResourceDefinition);
    },
    prepareCreate(object: KubeObject, context) {
      base.prepareCreate?.(object, context);
      const crd = object as CustomResourceDefinition;
      const storage = crd.spec?.versions?.find((each) => each.storage);
      crd.status = {
        conditions: null,
        acceptedNames: { plural: "", kind: "" },
        storedVersions: storage === undefined ? null : [storage.name],
      };
    },
    prepareUpdate(object: KubeObject, old: KubeObject, context) {
      base.prepareUpdate?.(object, old, context);
      const crd = object as CustomResourceDefinition;
      const storage = crd.spec?.versions?.find((each) => each.storage);
      const stored = crd.status?.storedVersions ?? [];
      if (storage !== undefined && crd.status !== undefined && !stored.includes(storage.name))
        crd.status = { ...crd.status, storedVersions: [...stored, storage.name] };
    },
    deletion: {
      ...base.deletion,
      prepareDelete(object: KubeObject, now: string) {
        const crd = object as CustomResourceDefinition;
        const finalizers = crd.metadata.finalizers ?? [];
        if (!finalizers.includes(cleanupFinalizer))
          crd.metadata.finalizers = [...finalizers, cleanupFinalizer];
        const terminating: CrdCondition = {
          type: "Terminating",
          status: "True",
          reason: "InstanceDeletionPending",
          message: "CustomResourceDefinition marked for deletion; CustomResource deletion will begin soon",
        };
        crd.status = {
          ...crd.status,
          conditions: withCondition(crd.status?.conditions ?? [], terminating, now),
        };
      },
    },
    subresources: {
      status: {
        ...base.subresources!["status"]!,
        validateUpdate: ({ status }: CustomResourceDefinition) =>
          status?.acceptedNames === undefined
            ? []
            : validateNames(status.acceptedNames, "status.acceptedNames"),
      },
    },
    warnings: schemaWarnings,
    validate: (object: KubeObject) => validateCrd(object as CustomResourceDefinition),
    validateUpdate: (object: KubeObject, old: KubeObject) =>
      [validateCrdUpdate, caBundleErrors].flatMap((validate) =>
        validate(object as CustomResourceDefinition, old as CustomResourceDefinition),
      ),
  };
}

/** Keeps a manifest's placeholder from replacing the injected CA bundle of a CRD that is in use. */
function caBundleErrors(crd: CustomResourceDefinition, old: CustomResourceDefinition): FieldError[] {
  if (!isEstablished(old) || !hasInvalidCaBundle(crd) || hasInvalidCaBundle(old)) return [];
  return [
    invalid(
      "spec.conversion.webhookClientConfig.caBundle",
      crd.spec.conversion?.webhook?.clientConfig?.caBundle,
      "unable to load root certificates: unable to parse bytes as PEM block",
    ),
  ];
}

/** Returns a copy with defaults applied. */
export function withCrdDefaults(crd: CustomResourceDefinition): CustomResourceDefinition {
  const copy = cloneJson(crd);
  applyCrdDefaults(copy);
  return copy;
}

function applyCrdDefaults(crd: CustomResourceDefinition): void {
  const names = crd.spec?.names;
  if (names === undefined) return;
  if ((names.singular ?? "") === "" && (names.kind ?? "") !== "") names.singular = names.kind.toLowerCase();
  if ((names.listKind ?? "") === "" && (names.kind ?? "") !== "") names.listKind = `${names.kind}List`;
  crd.spec.conversion ??= { strategy: "None" };
  const service = crd.spec.conversion.webhook?.clientConfig?.service;
  if (service !== undefined) service.port ??= 443;
  const storage = crd.spec.versions?.find((each) => each.storage);
  if (storage !== undefined && (crd.status?.storedVersions ?? []).length === 0)
    crd.status = { ...crd.status, storedVersions: [storage.name] };
}
