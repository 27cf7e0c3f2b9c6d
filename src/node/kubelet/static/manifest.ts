/** Builds a static pod from a manifest as upstream's kubelet does, and builds its mirror pod. */
import { hash } from "node:crypto";
import { firstReferencedResource } from "#kube/kinds/core/pod-references.ts";
import type { ConfigFile } from "#kube/config-file/input-file.ts";
import { isObject } from "#lib/base/json.ts";
import { mirrorKey } from "#kube/kinds/core/pod-annotation-keys.ts";
import { defaultLimitedPodResources } from "#kube/kinds/core/pod-resources.ts";
import { pod as podKind } from "#kube/kinds/core/pod.ts";
import { decode } from "#kube/kinds/decode.ts";
import { dnsLabelErrors, dnsSubdomainErrors } from "#kube/kinds/names.ts";
import { parseYaml } from "#kube/yaml/read.ts";
import type { Pod as Manifest } from "#kube/kinds/types/core-v1.d.ts";
import { fileSource, sourceAnnotation } from "../plan/static-pod.ts";
import type { Node, Pod } from "../types.ts";

/** The UID is a hash of the path and parsed content, so a changed manifest is a new pod. Throws if it is invalid. */
export function staticPodOf({ path, text }: ConfigFile, nodeName: string): Pod {
  const { value } = parseYaml(Buffer.from(text));
  if (!isObject(value) || value["apiVersion"] !== "v1" || value["kind"] !== "Pod")
    throw new Error("the manifest must have apiVersion v1 and kind Pod");
  // Large integers are hashed as doubles. The hash must never change, because a different UID restarts the pod.
  const rounded: unknown = JSON.parse(JSON.stringify(value));
  const uid = hash("sha256", JSON.stringify([rounded, nodeName, path])).slice(0, 32);
  const { object, errors } = decode(podKind.schemaName, value);
  if (errors[0] !== undefined) throw new Error(errors[0]);
  const { metadata: declared = {}, spec } = object as Partial<Manifest>;
  if (!declared.name) throw new Error("metadata.name: Required value");
  const { [mirrorKey]: _, ...annotations } = declared.annotations ?? {};
  const pod: Pod = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: {
      name: `${declared.name}-${nodeName}`,
      namespace: declared.namespace || "default",
      uid,
      ...(declared.labels && { labels: declared.labels }),
      annotations: { ...annotations, "kubernetes.io/config.hash": uid, [sourceAnnotation]: fileSource },
    },
    spec: {
      containers: [],
      ...spec,
      nodeName,
      tolerations: [...(spec?.tolerations ?? []), { operator: "Exists", effect: "NoExecute" }],
    },
  };
  podKind.applyDefaults?.(pod);
  defaultLimitedPodResources(pod.spec);
  podKind.dropDisabledFields?.(pod);
  const [problem] = validateStaticPod(pod);
  if (problem !== undefined) throw new Error(problem);
  return pod;
}

export function mirrorPodOf(pod: Pod, node: Node): Manifest {
  const { uid, annotations, ...metadata } = pod.metadata;
  const { name, uid: nodeUid } = node.metadata;
  return {
    ...pod,
    metadata: {
      ...metadata,
      annotations: { ...annotations, [mirrorKey]: uid },
      ownerReferences: [{ apiVersion: "v1", kind: "Node", name, uid: nodeUid, controller: true }],
    },
  };
}

function* validateStaticPod(pod: Pod): Generator<string> {
  const { name, namespace } = pod.metadata;
  for (const each of dnsSubdomainErrors(name)) yield `metadata.name: ${each}`;
  for (const each of dnsLabelErrors(namespace)) yield `metadata.namespace: ${each}`;
  for (const { field, message } of podKind.validate?.(pod) ?? []) yield `${field}: ${message}`;
  const referred = firstReferencedResource(pod);
  if (referred !== undefined) yield `static pods may not reference ${referred}`;
}
