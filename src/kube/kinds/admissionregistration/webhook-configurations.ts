/** Defines MutatingWebhookConfiguration and ValidatingWebhookConfiguration (admissionregistration.k8s.io/v1). */
import {
  type WebhookConfigurationObject,
  defaultWebhooks,
  validateWebhooks,
  webhookColumns,
} from "./webhooks.ts";
import { type AnyKind, defineKind } from "../kind.ts";
import { withGeneration } from "../strategy.ts";
import { withReservedNames } from "./policy-rules.ts";

export const mutatingWebhookConfiguration = webhookConfigurationKind("Mutating");
export const validatingWebhookConfiguration = webhookConfigurationKind("Validating");

function webhookConfigurationKind(phase: "Mutating" | "Validating"): AnyKind {
  const kind = `${phase}WebhookConfiguration`;
  return defineKind<WebhookConfigurationObject>({
    group: "admissionregistration.k8s.io",
    version: "v1",
    kind,
    plural: `${kind.toLowerCase()}s`,
    categories: ["api-extensions"],
    namespaced: false,
    schemaName: `io.k8s.api.admissionregistration.v1.${kind}`,
    metadataChecks: ["ValidateObjectMeta"],
    unconditionalUpdate: false,
    ...withGeneration<WebhookConfigurationObject>(["webhooks"]),
    applyDefaults: ({ webhooks }) => defaultWebhooks(webhooks ?? [], phase === "Mutating"),
    ...withReservedNames(({ webhooks }) => validateWebhooks(webhooks ?? []), reviewWarnings),
    columns: webhookColumns,
  });
}

/** The resources whose requests no webhook receives. */
const reviews = new Set([
  "selfsubjectreviews.authentication.k8s.io",
  "tokenreviews.authentication.k8s.io",
  "localsubjectaccessreviews.authorization.k8s.io",
  "selfsubjectaccessreviews.authorization.k8s.io",
  "selfsubjectrulesreviews.authorization.k8s.io",
  "subjectaccessreviews.authorization.k8s.io",
]);

function reviewWarnings({ webhooks }: WebhookConfigurationObject): string[] {
  return (webhooks ?? []).flatMap(({ rules }, webhookIndex) =>
    (rules ?? []).flatMap(({ apiGroups = [], resources = [] }, ruleIndex) => {
      if (apiGroups.includes("*") || resources.includes("*")) return [];
      // Filtering the groups first keeps the work linear in the size of the rule.
      const groups = [...new Set(apiGroups)].filter((each) => /^auth(entic|oriz)ation\.k8s\.io$/.test(each));
      const path = `webhooks[${webhookIndex}].rules[${ruleIndex}]`;
      return groups
        .flatMap((group) => [...new Set(resources)].map((resource) => `${resource}.${group}`))
        .filter((name) => reviews.has(name))
        .map((name) => `${path}: ${name} is excluded from admission webhooks; this rule will have no effect`);
    }),
  );
}
