/** Defines Node (v1). */
import type { Node, NodeSpec } from "#kube/kinds/types/core-v1.d.ts";
import { ageColumn, fieldOf, nameColumn, orNone, text, wide } from "../columns.ts";
import { deepEqual } from "../equality.ts";
import { dropGated } from "../feature-gates.ts";
import { type FieldError, duplicate, forbidden, internal, invalid } from "../field-error.ts";
import { goPrinted } from "../go/go-print.ts";
import { parseCidr } from "../ip.ts";
import { defineKind } from "../kind.ts";
import { labelValueErrors, qualifiedNameErrors } from "../names.ts";
import type { WithSpec } from "../object.ts";
import { cidrErrors, cidrWarnings } from "../strict-ip.ts";
import { taintEffectErrors } from "./scheduling.ts";
import { clearStatus, keepField, proxyVerbs, statusSubresource } from "../strategy.ts";
import { nodeResourceErrors, featureErrors, nodeStatusErrors, swapErrors } from "./node-status.ts";

const schemaName = "io.k8s.api.core.v1.Node";

type NodeObject = WithSpec<Node>;

const status = statusSubresource<NodeObject>({ validateUpdate: nodeStatusErrors });

export const node = defineKind<NodeObject>({
  group: "",
  version: "v1",
  kind: "Node",
  plural: "nodes",
  shortNames: ["no"],
  namespaced: false,
  schemaName,
  createOnUpdate: false,
  applyDefaults({ spec, status }) {
    // Keep podCIDR and podCIDRs consistent.
    const podCIDR = spec.podCIDR || spec.podCIDRs?.[0];
    if (podCIDR) {
      if (spec.podCIDRs?.[0] !== podCIDR) spec.podCIDRs = [podCIDR];
      spec.podCIDR = podCIDR;
    }
    if (status?.capacity !== undefined && status.allocatable === undefined)
      status.allocatable = { ...status.capacity };
  },
  dropDisabledFields: ({ spec }) => dropGated("InPlacePodVerticalScalingSchedulerPreemption", spec),
  prepareUpdate(object, old) {
    keepField(object, old, "status");
    if (old.spec.configSource === undefined) delete object.spec.configSource;
  },
  validate: validateNode,
  validateUpdate(object, old) {
    const errors = [...validateNode(object), ...nodeResourceErrors(object)];
    const before = old.spec.podCIDRs ?? [];
    if (before.length > 0 && !deepEqual(before, object.spec.podCIDRs))
      errors.push(forbidden("spec.podCIDRs", 'node updates may not change podCIDR except from "" to valid'));
    if (old.spec.providerID && object.spec.providerID !== old.spec.providerID)
      errors.push(
        forbidden("spec.providerID", 'node updates may not change providerID except from "" to valid'),
      );
    errors.push(...validateTaints(object.spec, "metadata.taints"));
    if ((object.spec.externalID ?? "") !== (old.spec.externalID ?? ""))
      errors.push(forbidden("spec.externalID", "may not be updated"));
    return errors;
  },
  subresources: {
    proxy: { responseKind: { group: "", version: "v1", kind: "NodeProxyOptions" }, verbs: proxyVerbs },
    status: {
      ...status,
      prepareUpdate(object, old, context) {
        status.prepareUpdate?.(object, old, context);
        delete object.status?.config;
      },
    },
  },
  fieldSelectors: { "spec.unschedulable": ({ spec }) => String(spec.unschedulable ?? false) },
  warnings: ({ spec }) => [
    ...(spec.configSource === undefined ? [] : ["spec.configSource: the feature is removed"]),
    ...(spec.externalID ? ["spec.externalID: this field is deprecated, and is unused by Kubernetes"] : []),
    ...(spec.podCIDRs ?? []).flatMap((each, index) => cidrWarnings(each, `spec.podCIDRs[${index}]`)),
  ],
  columns: [
    nameColumn,
    text("Status", "Whether the node is ready, and whether it is cordoned.", statusText),
    text("Roles", "The node's roles, from its node-role.kubernetes.io/ROLE labels.", ({ metadata }) =>
      rolesText(metadata.labels),
    ),
    ageColumn,
    text(
      "Version",
      fieldOf("core.v1.NodeSystemInfo", "kubeletVersion"),
      ({ status }) => status?.nodeInfo?.kubeletVersion ?? "",
    ),
    wide("Internal-IP", fieldOf("core.v1.NodeStatus", "addresses"), (object) =>
      addressOf(object, "InternalIP"),
    ),
    wide("External-IP", fieldOf("core.v1.NodeStatus", "addresses"), (object) =>
      addressOf(object, "ExternalIP"),
    ),
    wide(
      "OS-Image",
      fieldOf("core.v1.NodeSystemInfo", "osImage"),
      ({ status }) => status?.nodeInfo?.osImage || "<unknown>",
    ),
    wide("Kernel-Version", fieldOf("core.v1.NodeSystemInfo", "kernelVersion"), kernelText),
    wide(
      "Container-Runtime",
      fieldOf("core.v1.NodeSystemInfo", "containerRuntimeVersion"),
      ({ status }) => status?.nodeInfo?.containerRuntimeVersion || "<unknown>",
    ),
  ],
  prepareCreate(object) {
    // configSource has been unused since dynamic kubelet configuration was removed.
    delete object.spec.configSource;
    if (object.status === undefined) clearStatus(object, schemaName);
    delete object.status?.config;
  },
  resetFields: ["status"],
});

function statusText({ spec, status }: NodeObject): string {
  const ready = status?.conditions?.find((each) => each.type === "Ready");
  const parts = ready === undefined ? ["Unknown"] : [ready.status === "True" ? "Ready" : "NotReady"];
  if (spec.unschedulable === true) parts.push("SchedulingDisabled");
  return parts.join(",");
}

function kernelText({ status }: NodeObject): string {
  const { kernelVersion, architecture } = status?.nodeInfo ?? {};
  return `${kernelVersion || "<unknown>"}${architecture ? ` (${architecture})` : ""}`;
}

function rolesText(labels: Record<string, string> | undefined): string {
  const prefix = "node-role.kubernetes.io/";
  const roles = new Set<string>();
  for (const [key, value] of Object.entries(labels ?? {}))
    if (key.startsWith(prefix) && key.length > prefix.length) roles.add(key.slice(prefix.length));
    else if (key === "kubernetes.io/role" && value !== "") roles.add(value);
  return orNone([...roles].sort().join(","));
}

function addressOf({ status }: NodeObject, type: string): string {
  const found = status?.addresses?.find((each) => each.type === type);
  return found === undefined ? "<none>" : (found.address ?? "");
}

function validateNode(object: NodeObject): FieldError[] {
  const { spec } = object;
  const errors = [
    ...validateTaints(spec, "metadata.taints"),
    ...nodeResourceErrors(object),
    ...swapErrors(object),
    ...featureErrors(object),
  ];
  const cidrs = spec.podCIDRs ?? [];
  const parsed = cidrs.map((each) => parseCidr(each));
  for (const [index, each] of cidrs.entries()) errors.push(...cidrErrors(each, `spec.podCIDRs[${index}]`));
  if (cidrs.length > 1) {
    const invalidIndex = parsed.indexOf(undefined);
    if (invalidIndex >= 0)
      errors.push(
        internal(
          "spec.podCIDRs",
          `invalid PodCIDRs. failed to check with dual stack with error:invalid CIDR[${invalidIndex}]: <nil> (invalid CIDR address: ${cidrs[invalidIndex]})`,
        ),
      );
    const families = parsed.map((each) => each?.family);
    const isDualStack = cidrs.length === 2 && families.includes(4) && families.includes(6);
    if (!isDualStack)
      errors.push(invalid("spec.podCIDRs", cidrs, "may specify no more than one CIDR for each IP family"));
  }
  return errors;
}

/** Upstream reports taint errors under `metadata.taints`, although taints are in the spec. */
export function validateTaints(spec: NodeSpec, path: string): FieldError[] {
  const errors: FieldError[] = [];
  const seen = new Set<string>();
  for (const [index, { key = "", value = "", effect = "", timeAdded }] of (spec.taints ?? []).entries()) {
    const taintPath = `${path}[${index}]`;
    errors.push(...qualifiedNameErrors(key).map((each) => invalid(`${taintPath}.key`, key, each)));
    const valueErrors = labelValueErrors(value);
    if (valueErrors.length > 0) errors.push(invalid(`${taintPath}.value`, value, valueErrors.join(";")));
    errors.push(
      ...taintEffectErrors(effect, `${taintPath}.effect`, ["NoSchedule", "PreferNoSchedule", "NoExecute"]),
    );
    const pair = `${effect}/${key}`;
    if (seen.has(pair))
      errors.push(
        duplicate(
          taintPath,
          goPrinted("Taint", { key, value, effect, timeAdded }),
          "taints must be unique by key and effect pair",
        ),
      );
    seen.add(pair);
  }
  return errors;
}
