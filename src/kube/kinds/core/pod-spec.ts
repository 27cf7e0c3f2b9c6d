/** Defaults and validates a PodSpec, in a pod or in a template. `container.ts` handles the containers. */
import type { Container, HostAlias, PodDNSConfig, PodSpec, Volume } from "#kube/kinds/types/core-v1.d.ts";
import { dropGated } from "../feature-gates.ts";
import { ipErrors } from "../strict-ip.ts";
import {
  type ContainerScope,
  defaultContainer,
  validateContainers,
  validateEphemeralContainers,
  validateInitContainers,
} from "./container.ts";
import { type FieldError, forbidden, invalid, notSupported, required, tooLong } from "../field-error.ts";
import { validateLabels } from "../metadata.ts";
import {
  dnsLabelErrors,
  dnsSubdomainErrors,
  nameRule,
  qualifiedNameErrors,
  searchDomainErrors,
} from "../names.ts";
import { validateResourceRequirements } from "./resource-list.ts";
import {
  validateAffinity,
  validateSchedulingGates,
  validateTolerations,
  validateTopologySpread,
} from "./scheduling.ts";
import { validateOsFields, validatePodSecurityContext } from "./security-context.ts";
import { defaultVolume, validateVolumes } from "./volumes.ts";
import { envFileVolumeErrors } from "./environment.ts";
import { containersOf } from "./pod-annotations.ts";
import { podClaimErrors } from "./pod-claims.ts";
import { podResourceErrors } from "./pod-resources.ts";

export function defaultPodSpec(spec: PodSpec): void {
  spec.dnsPolicy ||= "ClusterFirst";
  spec.restartPolicy ||= "Always";
  spec.securityContext ??= {};
  spec.terminationGracePeriodSeconds ??= 30;
  spec.schedulerName ||= "default-scheduler";
  // Upstream keeps the deprecated serviceAccount field equal to serviceAccountName.
  if (spec.serviceAccountName) spec.serviceAccount = spec.serviceAccountName;
  else if (spec.serviceAccount) spec.serviceAccountName = spec.serviceAccount;
  for (const volume of spec.volumes ?? []) defaultVolume(volume);
  for (const container of [...(spec.initContainers ?? []), ...(spec.containers ?? [])])
    defaultContainer(container);
  for (const container of spec.ephemeralContainers ?? []) defaultContainer(container);
}

/** Drops the fields whose feature gates are off by default in this Kubernetes version. */
export function dropDisabledPodFields(spec: PodSpec | undefined): void {
  if (spec === undefined) return;

  dropGated("EvictionRequestAPI", spec);
  dropGated("GenericWorkload", spec);
  for (const volume of spec.volumes ?? []) dropDisabledVolumeFields(volume);
  for (const { container } of containersOf(spec, "")) dropDisabledContainerFields(container);
}

function dropDisabledVolumeFields({ emptyDir, secret, configMap, downwardAPI, projected }: Volume): void {
  dropGated("EmptyDirVolumeMode", emptyDir);
  const projections = (projected?.sources ?? []).flatMap((source) => Object.values(source));
  for (const owner of [secret, configMap, downwardAPI, projected, ...projections]) {
    dropGated("AtomicWriteVolumeUserFields", owner);
    if (owner !== undefined && "items" in owner)
      for (const item of owner.items ?? []) dropGated("AtomicWriteVolumeUserFields", item);
  }
}

function dropDisabledContainerFields(container: Container): void {
  const { livenessProbe, readinessProbe, startupProbe, lifecycle } = container;
  for (const mount of container.volumeMounts ?? []) dropGated("VolumeBindMountOptions", mount);
  for (const probe of [livenessProbe, readinessProbe, startupProbe]) {
    dropGated("GRPCContainerProbeTLS", probe?.grpc);
    dropGated("H2CContainerProbe", probe?.httpGet);
  }
  for (const hook of [lifecycle?.postStart, lifecycle?.preStop])
    dropGated("H2CContainerProbe", hook?.httpGet);
  if (lifecycle?.stopSignal === undefined) return;
  dropGated("ContainerStopSignals", lifecycle);
  if (Object.keys(lifecycle).length === 0) delete container.lifecycle;
}

/** With hostNetwork, hostPort defaults to containerPort. */
export function defaultHostPorts(spec: PodSpec): void {
  for (const container of [...(spec.containers ?? []), ...(spec.initContainers ?? [])])
    for (const port of container.ports ?? []) port.hostPort ||= port.containerPort;
}

/** `podName` is empty for templates. */
export function validatePodSpec(spec: PodSpec, podName: string, path: string): FieldError[] {
  const volumes = new Map<string, Volume>();
  const errors = validateVolumes(spec.volumes, podName, `${path}.volumes`, volumes);
  const scope: ContainerScope = {
    spec,
    volumes,
    gracePeriodSeconds: spec.terminationGracePeriodSeconds,
    hostUsers: spec.hostUsers ?? true,
  };
  errors.push(
    ...podClaimErrors(spec, `${path}.resourceClaims`),
    ...validateContainers(scope, `${path}.containers`),
    ...validateInitContainers(scope, `${path}.initContainers`),
    ...validateEphemeralContainers(scope, `${path}.ephemeralContainers`),
    ...podResourceErrors(spec, `${path}.resources`),
    ...hostNetworkErrors(spec, podName !== "", path),
  );
  const restart = spec.restartPolicy ?? "";
  if (!["Always", "OnFailure", "Never"].includes(restart))
    errors.push(
      restart === ""
        ? required(`${path}.restartPolicy`)
        : notSupported(`${path}.restartPolicy`, restart, ["Always", "OnFailure", "Never"]),
    );
  const dns = spec.dnsPolicy ?? "";
  const dnsPolicies = ["ClusterFirstWithHostNet", "ClusterFirst", "Default", "None"];
  if (!dnsPolicies.includes(dns))
    errors.push(
      dns === "" ? required(`${path}.dnsPolicy`) : notSupported(`${path}.dnsPolicy`, dns, dnsPolicies),
    );
  errors.push(
    ...validateLabels(spec.nodeSelector, `${path}.nodeSelector`),
    ...validatePodSecurityContext(spec.securityContext, spec, `${path}.securityContext`),
  );
  errors.push(
    ...validateAffinity(spec.affinity, `${path}.affinity`),
    ...validateDnsConfig(spec.dnsConfig, spec.dnsPolicy ?? "", `${path}.dnsConfig`),
  );
  for (const [index, gate] of (spec.readinessGates ?? []).entries())
    errors.push(
      ...qualifiedNameErrors(gate.conditionType ?? "").map((each) =>
        invalid(`${path}.readinessGates[${index}].conditionType`, gate.conditionType ?? "", each),
      ),
    );
  errors.push(
    ...validateSchedulingGates(spec, `${path}.schedulingGates`),
    ...validateTopologySpread(spec.topologySpreadConstraints, `${path}.topologySpreadConstraints`),
    ...hostProcessErrors(spec, path),
    ...hostUsersErrors(spec, path),
    ...hostnameOverrideErrors(spec, `${path}.hostnameOverride`),
    ...nameErrors(spec.serviceAccountName, `${path}.serviceAccountName`),
    ...nameErrors(spec.nodeName, `${path}.nodeName`),
  );
  const deadline = spec.activeDeadlineSeconds;
  if (deadline !== undefined && (deadline < 1 || deadline > 2147483647))
    errors.push(
      invalid(`${path}.activeDeadlineSeconds`, deadline, "must be between 1 and 2147483647, inclusive"),
    );
  for (const field of ["hostname", "subdomain"] as const) {
    const value = spec[field];
    if (value) errors.push(...dnsLabelErrors(value).map((each) => invalid(`${path}.${field}`, value, each)));
  }
  errors.push(
    ...validateTolerations(spec.tolerations, `${path}.tolerations`),
    ...validateHostAliases(spec.hostAliases, `${path}.hostAliases`),
    ...nameErrors(spec.priorityClassName, `${path}.priorityClassName`),
    ...(spec.runtimeClassName === undefined
      ? []
      : dnsSubdomainErrors(spec.runtimeClassName).map((each) =>
          invalid(`${path}.runtimeClassName`, spec.runtimeClassName, each),
        )),
  );
  const preemption = spec.preemptionPolicy;
  if (preemption !== undefined && preemption !== "PreemptLowerPriority" && preemption !== "Never")
    errors.push(
      preemption === ""
        ? required(`${path}.preemptionPolicy`)
        : notSupported(`${path}.preemptionPolicy`, preemption, ["PreemptLowerPriority", "Never"]),
    );
  if (spec.overhead !== undefined)
    errors.push(...validateResourceRequirements({ limits: spec.overhead }, new Set(), `${path}.overhead`));
  errors.push(...osErrors(spec, path));
  for (const { container, fieldPath } of containersOf(spec, path))
    errors.push(...envFileVolumeErrors(container, spec, fieldPath));
  return errors;
}

function osErrors(spec: PodSpec, path: string): FieldError[] {
  if (spec.os === undefined) return [];
  const name = spec.os.name ?? "";
  if (name === "") return [required(`${path}.os.name`)];
  if (name !== "linux" && name !== "windows") return [notSupported(`${path}.os`, name, ["linux", "windows"])];
  return validateOsFields(spec, path);
}

const subdomainRule = nameRule(dnsSubdomainErrors);

function nameErrors(name: string | undefined, path: string): FieldError[] {
  return name ? subdomainRule(name, false).map((each) => invalid(path, name, each)) : [];
}

/** With hostNetwork, hostPort must equal containerPort. A template may omit it, because it is defaulted in the pods. */
function hostNetworkErrors(spec: PodSpec, isPod: boolean, path: string): FieldError[] {
  if (spec.hostNetwork !== true) return [];
  return (spec.containers ?? []).flatMap((container, index) =>
    (container.ports ?? []).flatMap(({ hostPort = 0, containerPort }, position) =>
      (isPod || hostPort !== 0) && hostPort !== containerPort
        ? [
            invalid(
              `${path}.containers[${index}].ports[${position}].hostPort`,
              hostPort,
              "must match `containerPort` when `hostNetwork` is true",
            ),
          ]
        : [],
    ),
  );
}

function hostProcessErrors(spec: PodSpec, path: string): FieldError[] {
  const podValue = spec.securityContext?.windowsOptions?.hostProcess;
  const errors: FieldError[] = [];
  let allHostProcess = true;
  let anyHostProcess = false;
  for (const field of ["initContainers", "containers", "ephemeralContainers"] as const)
    for (const [index, container] of (spec[field] ?? []).entries()) {
      const containerValue = container.securityContext?.windowsOptions?.hostProcess;
      const fieldPath = `${path}.${field}[${index}].securityContext.windowsOptions.hostProcess`;
      if (podValue !== undefined && containerValue !== undefined && podValue !== containerValue)
        errors.push(
          invalid(
            fieldPath,
            containerValue,
            `pod hostProcess value must be identical if both are specified, was ${podValue}`,
          ),
        );
      const isHostProcess = containerValue ?? podValue ?? false;
      anyHostProcess ||= isHostProcess;
      allHostProcess &&= isHostProcess;
    }
  if (!anyHostProcess) return errors;
  if (!allHostProcess)
    errors.push(
      invalid(
        path,
        "",
        "If pod contains any hostProcess containers then all containers must be HostProcess containers",
      ),
    );
  if (spec.hostNetwork !== true)
    errors.push(
      invalid(
        `${path}.hostNetwork`,
        false,
        "hostNetwork must be true if pod contains any hostProcess containers",
      ),
    );
  return errors;
}

function hostUsersErrors(spec: PodSpec, path: string): FieldError[] {
  if (spec.hostUsers !== false) return [];
  // Upstream capitalizes two of these field names in its errors.
  const shared = Object.entries({
    hostNetwork: spec.hostNetwork,
    HostPID: spec.hostPID,
    HostIPC: spec.hostIPC,
  });
  const withDevices = containersOf(spec, path).filter(({ container }) => container.volumeDevices?.length);
  return [
    ...shared.filter(([, isShared]) => isShared).map(([field]) => `${path}.${field}`),
    ...withDevices.map(({ fieldPath }) => `${fieldPath}.volumeDevices`),
  ].map((fieldPath) => forbidden(fieldPath, "when `hostUsers` is false"));
}

function hostnameOverrideErrors(spec: PodSpec, path: string): FieldError[] {
  const name = spec.hostnameOverride;
  if (name === undefined) return [];
  return [
    ...(["setHostnameAsFQDN", "hostNetwork"] as const)
      .filter((field) => spec[field])
      .map((field) => forbidden(path, `may not be specified when ${field} is true`)),
    ...(name.length > 64 ? [tooLong(path, 64)] : []),
    ...dnsSubdomainErrors(name).map((each) => invalid(path, name, each)),
  ];
}

function validateDnsConfig(config: PodDNSConfig | undefined, policy: string, path: string): FieldError[] {
  const errors: FieldError[] = [];
  if (policy === "None") {
    if (config === undefined) return [required(path, "must provide `dnsConfig` when `dnsPolicy` is None")];
    if ((config.nameservers ?? []).length === 0)
      return [
        required(`${path}.nameservers`, "must provide at least one DNS nameserver when `dnsPolicy` is None"),
      ];
  }
  if (config === undefined) return [];
  const servers = config.nameservers ?? [];
  if (servers.length > 3)
    errors.push(invalid(`${path}.nameservers`, servers, "must not have more than 3 nameservers"));
  for (const [index, server] of servers.entries())
    errors.push(...ipErrors(server, `${path}.nameservers[${index}]`));
  const searches = config.searches ?? [];
  if (searches.length > 32)
    errors.push(invalid(`${path}.searches`, searches, "must not have more than 32 search paths"));
  if (searches.join(" ").length > 2048)
    errors.push(
      invalid(
        `${path}.searches`,
        searches,
        "must not have more than 2048 characters (including spaces) in the search list",
      ),
    );
  for (const [index, search] of searches.entries()) {
    if (search === ".") continue;
    const name = search.endsWith(".") ? search.slice(0, -1) : search;
    errors.push(...searchDomainErrors(name).map((each) => invalid(`${path}.searches[${index}]`, name, each)));
  }
  for (const [index, option] of (config.options ?? []).entries())
    if (!option.name) errors.push(required(`${path}.options[${index}]`, "must not be empty"));
  return errors;
}

function validateHostAliases(aliases: readonly HostAlias[] | undefined, path: string): FieldError[] {
  return (aliases ?? []).flatMap((alias, index) => [
    ...ipErrors(alias.ip ?? "", `${path}[${index}].ip`),
    ...(alias.hostnames ?? []).flatMap((name, position) =>
      dnsSubdomainErrors(name).map((each) => invalid(`${path}[${index}].hostnames[${position}]`, name, each)),
    ),
  ]);
}
