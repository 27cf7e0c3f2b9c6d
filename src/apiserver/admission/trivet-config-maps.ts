/** TrivetConfigMaps: validates writes to the ConfigMaps that Trivet reads, and protects their keys from removal. */
import type { ConfigMapRules } from "#kube/contracts/config-key.ts";
import { settingsNamespace } from "#kube/contracts/settings.ts";
import { forbidden, invalid, invalidError, omittedValue } from "#kube/kinds/field-error.ts";
import type { FieldError } from "#kube/kinds/field-error.ts";
import type { ConfigMap } from "#kube/kinds/types/core-v1.d.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { rejection } from "./rejection.ts";

/** Loads the rules of a ConfigMap in kube-system, by its name. */
export type RuleLoaders = ReadonlyMap<string, () => Promise<ConfigMapRules>>;

const problemsShownMax = 10;

/** `restoringManager` is the field manager that writes back earlier objects. It gets warnings instead of errors. */
export function trivetConfigMaps(loaders: RuleLoaders, restoringManager: string): AdmissionPlugin {
  return {
    name: "TrivetConfigMaps",
    admit(request) {
      const { name, object, old, warnings } = request;
      if (!isSystemConfigMap(request) || !object || !old) return undefined;
      return loaders
        .get(name)?.()
        .then((rules) => void warnings.push(...keepKeys(object, old, rules)));
    },
    validate(request) {
      const load = isSystemConfigMap(request) ? loaders.get(request.name) : undefined;
      return load?.().then((rules) => validateWrite(request, rules, restoringManager));
    },
  };
}

/** Returns everything that is wrong with a ConfigMap, in lines that are safe for a header and a terminal. */
export function describeProblems(map: ConfigMap, rules: ConfigMapRules): string[] {
  const { errors, warnings } = check(map, rules);
  const problems = [...errors.map(({ field, message }) => `${field}: ${message}`), ...warnings];
  const hidden = problems.splice(problemsShownMax).length;
  if (hidden > 0) problems.push(`further problems: ${hidden}`);
  return problems.map(
    (each) => `ConfigMap ${settingsNamespace}/${map.metadata.name}: ${each.replaceAll(/[^ -~]/g, "?")}`,
  );
}

function isSystemConfigMap({ resource: { kind }, namespace }: AdmissionRequest): boolean {
  return kind.group === "" && kind.plural === "configmaps" && namespace === settingsNamespace;
}

/** Does not reject the write, because a manifest or a rollback may simply be older than the key. */
function keepKeys(map: ConfigMap, { data: stored = {} }: ConfigMap, rules: ConfigMapRules): string[] {
  const removed = (rules.keptKeys?.(stored) ?? []).filter((key) => map.data?.[key] === undefined);
  for (const key of removed) map.data = { ...map.data, [key]: stored[key]! };
  return removed.map((key) => `${key} keeps its value; to change it, use "trivet settings"`);
}

function validateWrite(request: AdmissionRequest, rules: ConfigMapRules, restoringManager: string): void {
  const { name, object, options = {} } = request;
  const old: ConfigMap | undefined = request.old;
  if (object === undefined) {
    // Earlier releases accepted an immutable ConfigMap, which only a deletion can repair.
    const effect = old?.immutable ? undefined : rules.effectOfDeletion?.(old?.data ?? {});
    if (effect) throw rejection(request, `deleting it would ${effect}`);
    return;
  }
  const problems = describeProblems(object, rules);
  const isRestore = "fieldManager" in options && options.fieldManager === restoringManager;
  const errors = isRestore || problems.length === 0 ? [] : check(object, rules, old).errors;
  if (errors.length > 0)
    throw invalidError({ group: "", kind: "ConfigMap", name }, errors.slice(0, problemsShownMax));
  request.warnings.push(...problems);
}

/** Skips what `old` already has, so that a stored error blocks no other change. */
function check(
  map: ConfigMap,
  rules: ConfigMapRules,
  old?: ConfigMap,
): { errors: FieldError[]; warnings: string[] } {
  const errors: FieldError[] = [];
  const warnings = (map.data && rules.warningsOf?.(map.data)) ?? [];
  if (map.immutable && !old?.immutable && !rules.isUserOwned)
    errors.push(forbidden("immutable", "Trivet must be able to update this ConfigMap"));
  for (const field of ["data", "binaryData"] as const)
    for (const [key, text] of Object.entries(map[field] ?? {})) {
      if (text === old?.[field]?.[key]) continue;
      const path = `${field}[${key}]`;
      const details = rules.errorsOf(key, text);
      if (details === undefined) warnings.push(`${path}: unknown key, which is ignored`);
      else if (field === "binaryData") errors.push(forbidden(path, "must be set in data"));
      else if (details[0]) errors.push(invalid(path, text.length > 80 ? omittedValue : text, details[0]));
    }
  return { errors, warnings };
}
