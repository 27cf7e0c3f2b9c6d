/**
 * Parses and validates CreateOptions, UpdateOptions, PatchOptions and DeleteOptions, with upstream's messages
 * (k8s.io/apimachinery, meta/v1/validation).
 */
import { exactNumber } from "#lib/base/exact-json.ts";
import type { Int64 } from "#lib/base/exact-json.ts";
import type { HttpRequest } from "#lib/base/http.ts";
import { invalid, invalidError, forbidden, notSupported, required } from "#kube/kinds/field-error.ts";
import type { FieldError } from "#kube/kinds/field-error.ts";
import { badRequest } from "#lib/base/status.ts";
import { isTrue } from "#apiserver/auth/request-info.ts";
import type { FieldValidation } from "#apiserver/codec/body.ts";
import { fieldManagerErrors, maxFieldManagerBytes, unprintable } from "#kube/kinds/metadata.ts";
import { goIntegerProblem } from "#kube/kinds/go/strconv.ts";

export interface WriteOptions {
  dryRun: boolean;
  /** Empty if the client did not set it. */
  fieldManager: string;
  fieldValidation: FieldValidation;
  force: boolean | undefined;
  fenceTerm: number | undefined;
}

export type WriteOptionsKind = "CreateOptions" | "UpdateOptions" | "PatchOptions";

export function readWriteOptions(
  kind: WriteOptionsKind,
  http: HttpRequest,
  query: URLSearchParams,
  isApplyPatch = false,
): WriteOptions {
  const errors: FieldError[] = [];
  const force = query.get("force");
  if (kind === "PatchOptions") {
    if (isApplyPatch) {
      if ((query.get("fieldManager") ?? "") === "") {
        errors.push(required("fieldManager", "is required for apply patch"));
      }
    } else if (force !== null) {
      errors.push(forbidden("force", "may not be specified for non-apply patch"));
    }
  }
  const fieldManager = query.get("fieldManager") ?? "";
  errors.push(...fieldManagerErrors(fieldManager, "fieldManager"), ...checkDryRun(query.getAll("dryRun")));
  const fieldValidation = query.get("fieldValidation") ?? "";
  const supported = ["", "Ignore", "Strict", "Warn"];
  if (!supported.includes(fieldValidation)) {
    errors.push(notSupported("fieldValidation", fieldValidation, supported));
  }
  if (errors.length > 0) throw invalidError({ group: "meta.k8s.io", kind, name: "" }, errors);
  return {
    dryRun: query.getAll("dryRun").length > 0,
    fieldManager,
    fieldValidation: fieldValidation === "" ? "Warn" : (fieldValidation as FieldValidation),
    force: force === null ? undefined : isTrue(force),
    fenceTerm: readFenceTerm(http),
  };
}

/** Returns the options that admission webhooks receive. A patch is presented as the resulting create or update. */
export function optionsForAdmission(kind: "CreateOptions" | "UpdateOptions", options: WriteOptions): object {
  return {
    kind,
    apiVersion: "meta.k8s.io/v1",
    ...(options.dryRun ? { dryRun: ["All"] } : {}),
    ...(options.fieldManager === "" ? {} : { fieldManager: options.fieldManager }),
    fieldValidation: options.fieldValidation,
  };
}

/** Reads the leader's term, which controllers attach to their writes. See `Transaction.fenceTerm`. */
export function readFenceTerm(http: HttpRequest): number | undefined {
  const header = http.headers["trivet-fence-term"];
  if (header === undefined) return undefined;
  const term = Number(header);
  if (!Number.isSafeInteger(term) || term < 0)
    throw badRequest("Trivet-Fence-Term must be a non-negative integer");
  return term;
}

function checkDryRun(values: readonly string[]): FieldError[] {
  const unsupported = values.filter((each) => each !== "All");
  if (unsupported.length === 0) return [];
  const list = values.map((each) => JSON.stringify(each)).join(",");
  return [
    {
      reason: "FieldValueNotSupported",
      field: "dryRun",
      message: `Unsupported value: [${list}]: supported values: "All"`,
    },
  ];
}

/** Returns the field manager: the `fieldManager` parameter, or else the product name in the User-Agent. */
export function managerOf(options: WriteOptions, http: HttpRequest): string {
  if (options.fieldManager !== "") return options.fieldManager;
  const agent = (http.headers["user-agent"] ?? "").split("/")[0] ?? "";
  let name = agent.replace(unprintable, "").slice(0, maxFieldManagerBytes);
  while (Buffer.byteLength(name) > maxFieldManagerBytes) name = name.replace(/.$/u, "");
  return name === "" ? "unknown" : name;
}

export interface DeleteOptions {
  gracePeriodSeconds: Int64 | undefined;
  preconditions: { uid?: string; resourceVersion?: string } | undefined;
  orphanDependents: boolean | undefined;
  propagationPolicy: "Orphan" | "Background" | "Foreground" | undefined;
  /** Requests the deletion of an object that cannot be read. */
  ignoresReadError?: boolean;
  dryRun: boolean;
  fenceTerm: number | undefined;
}

const deleteOptionsKind = { group: "meta.k8s.io", kind: "DeleteOptions", name: "" };
const ignoreReadErrorOption = "ignoreStoreReadErrorWithClusterBreakingPotential";

/** Throws Invalid for an option that applies only to a single object. */
export function checkCollectionOptions({ ignoresReadError }: DeleteOptions): void {
  const rule = "is not allowed with DELETECOLLECTION, try again after removing the option";
  if (ignoresReadError) throw invalidError(deleteOptionsKind, [invalid(ignoreReadErrorOption, true, rule)]);
}

/** Reads the options from the decoded `body` or, without a body, from the query. */
export function readDeleteOptions(
  http: HttpRequest,
  query: URLSearchParams,
  body: Record<string, unknown> | undefined,
): DeleteOptions {
  const raw = body ?? optionsFromQuery(query);
  const errors: FieldError[] = [];
  const policy = raw["propagationPolicy"];
  if (raw["orphanDependents"] !== undefined && policy !== undefined) {
    errors.push(
      invalid("propagationPolicy", policy, "orphanDependents and deletionPropagation cannot be both set"),
    );
  }
  if (policy !== undefined && policy !== "Foreground" && policy !== "Background" && policy !== "Orphan") {
    errors.push({
      reason: "FieldValueNotSupported",
      field: "propagationPolicy",
      message: `Unsupported value: ${JSON.stringify(policy)}: supported values: "Foreground", "Background", "Orphan", "nil"`,
    });
  }
  const dryRun = (raw["dryRun"] as string[] | undefined) ?? [];
  errors.push(...checkDryRun(dryRun));
  const ignoresReadError = raw[ignoreReadErrorOption] === true;
  for (const other of ["propagationPolicy", "orphanDependents", "gracePeriodSeconds", "preconditions"])
    if (ignoresReadError && raw[other] !== undefined)
      errors.push(invalid(ignoreReadErrorOption, true, `cannot be set together with .${other}`));
  if (errors.length > 0) throw invalidError(deleteOptionsKind, errors);
  return {
    gracePeriodSeconds: raw["gracePeriodSeconds"] as Int64 | undefined,
    preconditions: raw["preconditions"] as DeleteOptions["preconditions"],
    orphanDependents: raw["orphanDependents"] as boolean | undefined,
    propagationPolicy: policy as DeleteOptions["propagationPolicy"],
    ignoresReadError,
    dryRun: dryRun.length > 0,
    fenceTerm: readFenceTerm(http),
  };
}

function optionsFromQuery(query: URLSearchParams): Record<string, unknown> {
  const grace = integerOf(query, "gracePeriodSeconds");
  const policy = query.get("propagationPolicy");
  const orphan = query.get("orphanDependents");
  const dryRun = query.getAll("dryRun");
  const preconditions = [...query].filter(([name]) => name === "uid" || name === "resourceVersion");
  return {
    ...(preconditions.length === 0 ? {} : { preconditions: Object.fromEntries(preconditions) }),
    ...(grace === undefined
      ? {}
      : { gracePeriodSeconds: exactNumber(BigInt(query.get("gracePeriodSeconds")!)) }),
    ...(policy === null ? {} : { propagationPolicy: policy }),
    ...(orphan === null ? {} : { orphanDependents: isTrue(orphan) }),
    ...(dryRun.length === 0 ? {} : { dryRun }),
    [ignoreReadErrorOption]: isTrue(query.get(ignoreReadErrorOption) ?? "false"),
  };
}

/** Parses a 64-bit integer parameter. Returns undefined if it is absent. */
export function integerOf(query: URLSearchParams, name: string): number | undefined {
  const text = query.get(name);
  if (text === null) return undefined;
  const problem = goIntegerProblem(text, "Int");
  if (problem !== undefined) throw badRequest(problem);
  return Number(text);
}
