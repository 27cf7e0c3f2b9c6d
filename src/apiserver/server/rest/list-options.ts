/**
 * Parses and validates the query parameters of lists and watches, with upstream's messages, and matches objects against
 * their selectors.
 */
import { parseFieldSelector } from "#kube/kinds/field-selector.ts";
import type { FieldRequirement } from "#kube/kinds/field-selector.ts";
import { forbidden, invalid, invalidError, notSupported } from "#kube/kinds/field-error.ts";
import type { FieldError } from "#kube/kinds/field-error.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { matchesRequirements, parseLabelSelector } from "#kube/kinds/label-selector.ts";
import type { LabelRequirement } from "#kube/kinds/label-selector.ts";
import { residentOf } from "#apiserver/registry/cache/evictable-entry.ts";
import type { ListedEntry } from "#apiserver/registry/cache/evictable-entry.ts";
import type { Resource } from "#apiserver/registry/registry.ts";
import { isTrue } from "#apiserver/auth/request-info.ts";
import { badRequest, unclassifiedError } from "#lib/base/status.ts";
import { goIntegerProblem } from "#kube/kinds/go/strconv.ts";
import { integerOf } from "./write-options.ts";

export interface Selection {
  labels: readonly LabelRequirement[];
  fields: readonly SelectedField[];
}

interface SelectedField extends FieldRequirement {
  /** Set if the field is selectable in the served version but not in the storage version. */
  read?: (object: KubeObject) => string;
}

export interface ListOptions extends Selection {
  isWatch: boolean;
  resourceVersion: string;
  resourceVersionMatch: string;
  sendInitialEvents: boolean | undefined;
  allowWatchBookmarks: boolean;
  limit: number;
  continue: string;
  timeoutSeconds: number | undefined;
}

export function readListOptions(resource: Resource, query: URLSearchParams, isWatch: boolean): ListOptions {
  const sendInitialEvents = query.get("sendInitialEvents");
  const options = {
    isWatch,
    resourceVersion: query.get("resourceVersion") ?? "",
    resourceVersionMatch: query.get("resourceVersionMatch") ?? "",
    sendInitialEvents: sendInitialEvents === null ? undefined : isTrue(sendInitialEvents),
    allowWatchBookmarks: isTrue(query.get("allowWatchBookmarks")),
    timeoutSeconds: integerOf(query, "timeoutSeconds"),
    limit: integerOf(query, "limit") ?? 0,
    continue: query.get("continue") ?? "",
    labels: readSelector(parseLabelSelector, query.get("labelSelector")),
    fields: readSelector(parseFieldSelector, query.get("fieldSelector")),
  };
  const errors = isWatch ? validateWatch(options) : validateList(options);
  if (errors.length > 0) throw invalidError({ group: "meta.k8s.io", kind: "ListOptions", name: "" }, errors);
  checkFields(resource, options.fields);
  return options;
}

function readSelector<Requirement>(
  parse: (text: string) => Requirement[],
  text: string | null,
): Requirement[] {
  try {
    return parse(text ?? "");
  } catch (error) {
    if (error instanceof RangeError) throw badRequest(error.message);
    throw error;
  }
}

/** Rejects unsupported field selectors, and sets `read` for fields that the storage version does not have. */
function checkFields(resource: Resource, requirements: readonly SelectedField[]): void {
  const stored = resource.stored?.codec.fieldSelectors ?? {};
  for (const requirement of requirements) {
    const { field } = requirement;
    const read = resource.kind.fieldSelectors?.[field];
    if (read !== undefined && stored[field] === undefined) requirement.read = read;
    if (field === "metadata.name") continue;
    if (field === "metadata.namespace" && resource.namespaced) continue;
    if (field === "metadata.namespace" && resource.kind.fieldSelectors?.[field] === undefined) {
      if (!resource.custom && !hasOwnFieldSelectors(resource)) continue;
    }
    if (resource.kind.fieldSelectors?.[field] !== undefined) continue;
    throw badRequest(unknownFieldMessage(resource, field));
  }
}

function hasOwnFieldSelectors(resource: Resource): boolean {
  return Object.keys(resource.kind.fieldSelectors ?? {}).length > 0;
}

function unknownFieldMessage(resource: Resource, field: string): string {
  if (resource.custom) return `field label not supported: ${field}`;
  if (!hasOwnFieldSelectors(resource)) {
    return `${JSON.stringify(field)} is not a known field selector: only "metadata.name", "metadata.namespace"`;
  }
  // Upstream names the kind only for ResourceSlices and Jobs.
  if (resource.kind.kind === "ResourceSlice")
    return `field label not supported for resource.k8s.io/v1, Kind=ResourceSlice: ${field}`;
  if (resource.kind.group === "batch")
    return `field label ${JSON.stringify(field)} not supported for ${resource.kind.kind}`;
  return `field label not supported: ${field}`;
}

function validateList(options: ListOptions): FieldError[] {
  const errors: FieldError[] = [];
  const match = options.resourceVersionMatch;
  if (match !== "") {
    if (options.resourceVersion === "") {
      errors.push(
        forbidden(
          "resourceVersionMatch",
          "resourceVersionMatch is forbidden unless resourceVersion is provided",
        ),
      );
    }
    if (options.continue !== "") {
      errors.push(
        forbidden("resourceVersionMatch", "resourceVersionMatch is forbidden when continue is provided"),
      );
    }
    if (match !== "Exact" && match !== "NotOlderThan") {
      errors.push(notSupported("resourceVersionMatch", match, ["Exact", "NotOlderThan", ""]));
    }
    if (match === "Exact" && options.resourceVersion === "0") {
      errors.push(
        forbidden(
          "resourceVersionMatch",
          'resourceVersionMatch "exact" is forbidden for resourceVersion "0"',
        ),
      );
    }
  }
  if (options.sendInitialEvents !== undefined) {
    errors.push(forbidden("sendInitialEvents", "sendInitialEvents is forbidden for list"));
  }
  return errors;
}

function validateWatch(options: ListOptions): FieldError[] {
  const errors: FieldError[] = [];
  const match = options.resourceVersionMatch;
  if (options.sendInitialEvents !== undefined && match !== "NotOlderThan") {
    errors.push(
      forbidden(
        "resourceVersionMatch",
        "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan",
      ),
    );
  }
  if (match !== "") {
    if (options.sendInitialEvents === undefined) {
      errors.push(
        forbidden(
          "resourceVersionMatch",
          "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided",
        ),
      );
    }
    if (match !== "NotOlderThan") errors.push(notSupported("resourceVersionMatch", match, ["NotOlderThan"]));
  }
  // A watch without a specific resourceVersion defaults to sending initial events, which implies resourceVersionMatch.
  const impliesMatch = options.sendInitialEvents === undefined && ["", "0"].includes(options.resourceVersion);
  if (options.continue !== "" && (match !== "" || impliesMatch)) {
    errors.push(
      forbidden("resourceVersionMatch", "resourceVersionMatch is forbidden when continue is provided"),
    );
  }
  return errors;
}

/**
 * Parses a resourceVersion parameter; "" becomes 0. `reader` is the upstream component that would parse it: an invalid
 * value is a server error from the watch cache, but BadRequest from the store.
 */
export function parseResourceVersion(text: string, reader: "cache" | "store"): number {
  const problem = text === "" ? undefined : goIntegerProblem(text, "Uint");
  if (problem === undefined) return Number(text);
  const message = `resourceVersion: ${invalid("", text, problem).message}`;
  throw reader === "cache" ? unclassifiedError(message) : badRequest(`invalid resource version: ${message}`);
}

/** Selectors apply to the served version. If that differs, entries must be loaded before `matchesSelection`. */
export function needsValues({ converted }: Resource, selection: Selection): boolean {
  return converted !== undefined || selection.fields.some(({ read }) => read !== undefined);
}

export function matchesSelection(selection: Selection, entry: ListedEntry): boolean {
  if (selection.labels.length > 0 && !matchesRequirements(selection.labels, entry.labels)) return false;
  for (const each of selection.fields) {
    const value = each.read === undefined ? entry.field(each.field) : each.read(residentOf(entry).decode());
    if (((value ?? "") === each.value) !== (each.operator === "=")) return false;
  }
  return true;
}

export function selectsEverything(selection: Selection): boolean {
  return selection.labels.length === 0 && selection.fields.length === 0;
}

/** Returns the name if the selection is restricted to a single `metadata.name`. */
export function selectedName(selection: Selection): string | undefined {
  return selection.fields.find((each) => each.field === "metadata.name" && each.operator === "=")?.value;
}
