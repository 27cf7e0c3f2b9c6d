/** Validates the security contexts of pods and containers. */
import type {
  AppArmorProfile,
  PodSecurityContext,
  PodSpec,
  SeccompProfile,
  SecurityContext,
  WindowsSecurityContextOptions,
} from "#kube/kinds/types/core-v1.d.ts";
import { isExplicitlyEmpty } from "../decode.ts";
import {
  type FieldError,
  duplicate,
  forbidden,
  invalid,
  notSupported,
  required,
  tooLong,
} from "../field-error.ts";
import { goPrinted } from "../go/go-print.ts";
import { byteLength } from "../metadata.ts";
import { dnsSubdomainErrors, sysctlErrors } from "../names.ts";
import { localPathErrors } from "../paths.ts";

const idRange = "must be between 0 and 2147483647, inclusive";
const policies = [
  ["supplementalGroupsPolicy", ["Merge", "Strict"]],
  ["seLinuxChangePolicy", ["MountOption", "Recursive"]],
] as const;

export function validatePodSecurityContext(
  context: PodSecurityContext | undefined,
  spec: PodSpec,
  path: string,
): FieldError[] {
  if (context === undefined) return [];
  const errors: FieldError[] = [
    ...idErrors(context.fsGroup, `${path}.fsGroup`),
    ...idErrors(context.runAsUser, `${path}.runAsUser`),
    ...idErrors(context.runAsGroup, `${path}.runAsGroup`),
  ];
  for (const [index, group] of (context.supplementalGroups ?? []).entries())
    errors.push(...idErrors(group, `${path}.supplementalGroups[${index}]`));
  if (spec.shareProcessNamespace === true && spec.hostPID === true)
    errors.push(
      invalid(
        `${path}.shareProcessNamespace`,
        true,
        "ShareProcessNamespace and HostPID cannot both be enabled",
      ),
    );
  if (context.sysctls !== undefined && context.sysctls.length > 0) {
    const seen = new Set<string>();
    for (const [index, { name }] of context.sysctls.entries()) {
      const errorPath = `${path}.sysctls[${index}].name`;
      if (!name) errors.push(required(errorPath));
      else if (sysctlErrors(name).length > 0)
        errors.push(...sysctlErrors(name).map((each) => invalid(errorPath, name, each)));
      else if (seen.has(name)) errors.push(duplicate(errorPath, name));
      seen.add(name);
      const hostField = hostNamespaceOf(name ?? "");
      if (hostField !== undefined && spec[hostField] === true)
        errors.push(invalid(errorPath, name, `may not be specified when '${hostField}' is true`));
    }
  }
  if (
    context.fsGroupChangePolicy !== undefined &&
    !["OnRootMismatch", "Always"].includes(context.fsGroupChangePolicy)
  )
    errors.push(
      notSupported(`${path}.fsGroupChangePolicy`, context.fsGroupChangePolicy, ["Always", "OnRootMismatch"]),
    );
  errors.push(
    ...validateSeccompProfile(context.seccompProfile, `${path}.seccompProfile`),
    ...validateWindowsOptions(context.windowsOptions, `${path}.windowsOptions`),
    ...validateAppArmorProfile(appArmorOf(context), `${path}.appArmorProfile`),
  );
  for (const [field, supported] of policies) {
    const policy = context[field];
    if (policy !== undefined && !supported.some((each) => each === policy))
      errors.push(notSupported(`${path}.${field}`, policy, supported));
  }
  return errors;
}

/** Returns the pod field that shares the sysctl's Linux namespace with the host, if there is one. */
function hostNamespaceOf(sysctl: string): "hostNetwork" | "hostIPC" | undefined {
  const name = sysctl.replaceAll("/", ".");
  if (name.startsWith("net.")) return "hostNetwork";
  const ipc = ["kernel.shm", "kernel.msg", "fs.mqueue."];
  return name === "kernel.sem" || ipc.some((each) => name.startsWith(each)) ? "hostIPC" : undefined;
}

export function validateSecurityContext(
  context: SecurityContext | undefined,
  path: string,
  hostUsers: boolean,
): FieldError[] {
  if (context === undefined) return [];
  const errors: FieldError[] = [
    ...idErrors(context.runAsUser, `${path}.runAsUser`),
    ...idErrors(context.runAsGroup, `${path}.runAsGroup`),
  ];
  if (context.procMount !== undefined) {
    if (!["Default", "Unmasked"].includes(context.procMount))
      errors.push(notSupported(`${path}.procMount`, context.procMount, ["Default", "Unmasked"]));
    if (hostUsers && context.procMount === "Unmasked")
      errors.push(
        invalid(`${path}.procMount`, context.procMount, "`hostUsers` must be false to use `Unmasked`"),
      );
  }
  errors.push(...validateSeccompProfile(context.seccompProfile, `${path}.seccompProfile`));
  if (context.allowPrivilegeEscalation === false) {
    if (context.privileged === true)
      errors.push(
        invalid(
          path,
          goPrinted("SecurityContext", context),
          "cannot set `allowPrivilegeEscalation` to false and `privileged` to true",
        ),
      );
    if (context.capabilities?.add?.includes("CAP_SYS_ADMIN") === true)
      errors.push(
        invalid(
          path,
          goPrinted("SecurityContext", context),
          "cannot set `allowPrivilegeEscalation` to false and `capabilities.Add` CAP_SYS_ADMIN",
        ),
      );
  }
  errors.push(
    ...validateWindowsOptions(context.windowsOptions, `${path}.windowsOptions`),
    ...validateAppArmorProfile(appArmorOf(context), `${path}.appArmorProfile`),
  );
  return errors;
}

export function validateSeccompProfile(profile: SeccompProfile | undefined, path: string): FieldError[] {
  if (profile === undefined) return [];
  const errors: FieldError[] = [];
  const { localhostProfile } = profile;
  if (!profile.type) errors.push(required(`${path}.type`, "type is required when seccompProfile is set"));
  else if (!["Localhost", "RuntimeDefault", "Unconfined"].includes(profile.type))
    errors.push(notSupported(`${path}.type`, profile.type, ["Localhost", "RuntimeDefault", "Unconfined"]));
  if (profile.type === "Localhost") {
    if (localhostProfile === undefined)
      errors.push(required(`${path}.localhostProfile`, "must be set when seccomp type is Localhost"));
    else errors.push(...localPathErrors(localhostProfile, `${path}.localhostProfile`));
  } else if (localhostProfile !== undefined)
    errors.push(
      invalid(
        `${path}.localhostProfile`,
        goPrinted("SeccompProfile", profile),
        "can only be set when seccomp type is Localhost",
      ),
    );
  return errors;
}

function validateAppArmorProfile(profile: AppArmorProfile | undefined, path: string): FieldError[] {
  if (profile === undefined) return [];
  const { type, localhostProfile } = profile;
  if (type === "Localhost") {
    if (localhostProfile === undefined)
      return [required(`${path}.localhostProfile`, "must be set when AppArmor type is Localhost")];
    if (localhostProfile === "")
      return [required(`${path}.localhostProfile`, "must be set when AppArmor type is Localhost")];
    const errors: FieldError[] = [];
    if (localhostProfile !== localhostProfile.trim())
      errors.push(
        invalid(`${path}.localhostProfile`, localhostProfile, "must not be padded with whitespace"),
      );
    if (byteLength(localhostProfile) > 4095) errors.push(tooLong(`${path}.localhostProfile`, 4095));
    return errors;
  }
  if (type === "RuntimeDefault" || type === "Unconfined")
    return localhostProfile === undefined
      ? []
      : [
          invalid(
            `${path}.localhostProfile`,
            localhostProfile,
            "can only be set when AppArmor type is Localhost",
          ),
        ];
  if (!type) return [required(`${path}.type`, "type is required when appArmorProfile is set")];
  return [notSupported(`${path}.type`, type, ["Localhost", "RuntimeDefault", "Unconfined"])];
}

function validateWindowsOptions(
  options: WindowsSecurityContextOptions | undefined,
  path: string,
): FieldError[] {
  if (options === undefined) return [];
  const errors: FieldError[] = [];
  const { gmsaCredentialSpecName: name, gmsaCredentialSpec: spec, runAsUserName: user } = options;
  if (name !== undefined)
    errors.push(
      ...dnsSubdomainErrors(name).map((each) => invalid(`${path}.gmsaCredentialSpecName`, name, each)),
    );
  if (spec === "")
    errors.push(invalid(`${path}.gmsaCredentialSpec`, spec, "gmsaCredentialSpec cannot be an empty string"));
  else if (spec !== undefined && byteLength(spec) > 64 * 1024)
    errors.push(invalid(`${path}.gmsaCredentialSpec`, spec, "gmsaCredentialSpec size must be under 64 KiB"));
  const userErrors = user === undefined ? [] : windowsUserErrors(user);
  return [
    ...errors,
    ...userErrors.map((each) => invalid(`${path}.runAsUserName`, user, `runAsUserName${each}`)),
  ];
}

/** Validates "DOMAIN\\user" or "user". Each message is a suffix for "runAsUserName". */
function windowsUserErrors(name: string): string[] {
  if (name === "") return [" cannot be an empty string"];
  // oxlint-disable-next-line no-control-regex -- the check is for control characters
  if (/[\u0000-\u001f\u007f]/.test(name)) return [" cannot contain control characters"];
  const parts = name.split("\\");
  if (parts.length > 2) return [" cannot contain more than one backslash"];
  const user = parts.at(-1) ?? "";
  const domain = parts.length === 2 ? (parts[0] ?? "") : undefined;
  const errors: string[] = [];
  if (domain !== undefined) {
    if (domain.length >= 256) errors.push("'s Domain length must be under 256 characters");
    const netBios = /^[^\\/:*?"<>|.][^\\/:*?"<>|]{0,14}$/;
    const label = "[a-zA-Z0-9](?:[a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?";
    if (!netBios.test(domain) && !new RegExp(`^${label}(?:\\.${label})*$`).test(domain))
      errors.push("'s Domain doesn't match the NetBios nor the DNS format");
  }
  if (user === "") errors.push("'s User cannot be empty");
  if (user.length > 104) errors.push("'s User length must not be longer than 104 characters");
  if (/^[. ]+$/.test(user)) errors.push("'s User cannot contain only periods or spaces");
  if (/["/\\:;|=,+*?<>@[\]]/.test(user))
    errors.push(`'s User cannot contain the following characters: "/\\:;|=,+*?<>@[]`);
  return errors;
}

export function idErrors(id: number | undefined, path: string): FieldError[] {
  return id !== undefined && (id < 0 || id > 2147483647) ? [invalid(path, id, idRange)] : [];
}

export function appArmorOf(
  context: PodSecurityContext | SecurityContext | undefined,
): AppArmorProfile | undefined {
  return context?.appArmorProfile;
}

/** Rejects Linux-only fields in a Windows pod, and Windows options in a Linux pod. */
export function validateOsFields(spec: PodSpec, path: string): FieldError[] {
  const os = spec.os?.name;
  const errors: FieldError[] = [];
  const containers = [
    ...(spec.initContainers ?? []).map((each, index) => ({
      each,
      fieldPath: `${path}.initContainers[${index}]`,
    })),
    ...(spec.containers ?? []).map((each, index) => ({ each, fieldPath: `${path}.containers[${index}]` })),
    ...(spec.ephemeralContainers ?? []).map((each, index) => ({
      each,
      fieldPath: `${path}.ephemeralContainers[${index}]`,
    })),
  ];
  if (os === "linux") {
    const detail = "windows options cannot be set for a linux pod";
    if (spec.securityContext?.windowsOptions !== undefined)
      errors.push(forbidden(`${path}.securityContext.windowsOptions`, detail));
    for (const { each, fieldPath: containerPath } of containers)
      if (each.securityContext?.windowsOptions !== undefined)
        errors.push(forbidden(`${containerPath}.securityContext.windowsOptions`, detail));
    return errors;
  }
  if (os !== "windows") return [];
  const detail = "cannot be set for a windows pod";
  const forbid = (value: unknown, errorPath: string): void => {
    if (value !== undefined && value !== false && value !== null) errors.push(forbidden(errorPath, detail));
  };
  const pod = spec.securityContext;
  const errorPath = `${path}.securityContext`;
  forbid(appArmorOf(pod), `${errorPath}.appArmorProfile`);
  forbid(pod?.seLinuxOptions, `${errorPath}.seLinuxOptions`);
  if (spec.hostUsers !== undefined) errors.push(forbidden(`${path}.hostUsers`, detail));
  forbid(spec.hostPID, `${path}.hostPID`);
  forbid(spec.hostIPC, `${path}.hostIPC`);
  forbid(pod?.seccompProfile, `${errorPath}.seccompProfile`);
  forbid(pod?.fsGroup, `${errorPath}.fsGroup`);
  forbid(pod?.fsGroupChangePolicy, `${errorPath}.fsGroupChangePolicy`);
  if ((pod?.sysctls ?? []).length > 0) errors.push(forbidden(`${errorPath}.sysctls`, detail));
  if (spec.shareProcessNamespace !== undefined)
    errors.push(forbidden(`${path}.shareProcessNamespace`, detail));
  forbid(pod?.runAsUser, `${errorPath}.runAsUser`);
  forbid(pod?.runAsGroup, `${errorPath}.runAsGroup`);
  if (pod?.supplementalGroups !== undefined || isExplicitlyEmpty(pod, "supplementalGroups"))
    errors.push(forbidden(`${errorPath}.supplementalGroups`, detail));
  for (const [field] of policies) forbid(pod?.[field], `${errorPath}.${field}`);
  for (const { each, fieldPath: containerPath } of containers) {
    const context = each.securityContext;
    for (const field of [
      "appArmorProfile",
      "seLinuxOptions",
      "seccompProfile",
      "capabilities",
      "readOnlyRootFilesystem",
      "privileged",
      "allowPrivilegeEscalation",
      "procMount",
      "runAsUser",
      "runAsGroup",
    ])
      if ((context as Record<string, unknown> | undefined)?.[field] !== undefined)
        errors.push(forbidden(`${containerPath}.securityContext.${field}`, detail));
  }
  return errors;
}
