/** Defines the syntax of the setting `controllers`, which is that of kube-controller-manager's flag. */

interface Switch {
  /** The name in earlier Kubernetes versions. */
  alias?: string;
  /** The names of the control loops in logs and metrics, if they differ from the switch's. */
  loops?: readonly string[];
  /** The guarantee of Trivet that is lost without the controller. */
  loss?: string;
}

/** The loops that are not listed here are Trivet's own, such as fencing, and always run. */
const switches: Readonly<Record<string, Switch>> = {
  "bootstrap-signer-controller": { alias: "bootstrapsigner", loops: ["bootstrap-signer"] },
  "certificatesigningrequest-approving-controller": { alias: "csrapproving" },
  "certificatesigningrequest-cleaner-controller": { alias: "csrcleaner" },
  "certificatesigningrequest-signing-controller": { alias: "csrsigning" },
  "clusterrole-aggregation-controller": { alias: "clusterrole-aggregation" },
  "cronjob-controller": { alias: "cronjob" },
  "daemonset-controller": { alias: "daemonset" },
  "deployment-controller": { alias: "deployment" },
  "device-taint-eviction-controller": {},
  "disruption-controller": { alias: "disruption", loss: "evictions rely on outdated disruption budgets" },
  "endpoints-controller": { alias: "endpoint", loops: ["endpoint-controller"] },
  "endpointslice-controller": { alias: "endpointslice" },
  "endpointslice-mirroring-controller": { alias: "endpointslicemirroring" },
  "ephemeral-volume-controller": { alias: "ephemeral-volume" },
  "garbage-collector-controller": { alias: "garbagecollector" },
  "horizontal-pod-autoscaler-controller": {
    alias: "horizontalpodautoscaling",
    loops: ["horizontal-pod-autoscaler"],
  },
  "job-controller": { alias: "job" },
  "kube-apiserver-serving-clustertrustbundle-publisher-controller": {
    loss: "the API server's ClusterTrustBundle does not follow a key rotation",
  },
  "namespace-controller": { alias: "namespace" },
  "node-ipam-controller": { alias: "nodeipam", loss: "new nodes get no pod addresses" },
  "node-lifecycle-controller": {
    alias: "nodelifecycle",
    loops: ["node-controller"],
    loss: "the pods of a failed node are not replaced",
  },
  "persistentvolume-attach-detach-controller": { alias: "attachdetach", loops: ["attachdetach-controller"] },
  "persistentvolume-binder-controller": {
    alias: "persistentvolume-binder",
    loops: ["persistentvolume-controller"],
  },
  "persistentvolume-expander-controller": { alias: "persistentvolume-expander", loops: ["volume_expand"] },
  "persistentvolume-protection-controller": { alias: "pv-protection", loops: ["pv-protection-controller"] },
  "persistentvolumeclaim-protection-controller": {
    alias: "pvc-protection",
    loops: ["pvc-protection-controller"],
  },
  "pod-garbage-collector-controller": { alias: "podgc" },
  "podcertificaterequest-cleaner-controller": {},
  "replicaset-controller": { alias: "replicaset" },
  "replicationcontroller-controller": { alias: "replicationcontroller", loops: ["replication-controller"] },
  "resourceclaim-controller": {
    alias: "resource-claim-controller",
    loops: ["resource-claim-controller", "resource-claim-template-controller"],
  },
  "resourcequota-controller": { alias: "resourcequota" },
  "root-ca-certificate-publisher-controller": {
    alias: "root-ca-cert-publisher",
    loss: "pods lose access to the API in a key rotation",
  },
  scheduler: {},
  "service-cidr-controller": {},
  "service-lb-controller": { alias: "service" },
  "serviceaccount-controller": { alias: "serviceaccount", loops: ["service-account-controller"] },
  "serviceaccount-token-controller": {
    alias: "serviceaccount-token",
    loss: "a key rotation does not replace the tokens in Secrets",
  },
  "statefulset-controller": { alias: "statefulset" },
  "storage-version-migrator-controller": {},
  "taint-eviction-controller": { loss: "the pods of a failed node are not evicted" },
  "token-cleaner-controller": { alias: "tokencleaner", loops: ["token-cleaner"] },
  "ttl-after-finished-controller": { alias: "ttl-after-finished" },
  "ttl-controller": { alias: "ttl" },
  "validatingadmissionpolicy-status-controller": {},
  "volumeattributesclass-protection-controller": {},
};

export const controllerNames: readonly string[] = Object.keys(switches);

export function isControllerSelection(text: string): boolean {
  return wordsOf(text).every((word) => word === "*" || controllerNames.some((name) => mentions(word, name)));
}

/** Returns the control loops that a selection turns off. */
export function disabledLoops(selection: string): string[] {
  return disabledBy(selection).flatMap((name) => switches[name]!.loops ?? name);
}

export function selectionWarnings(selection: string): string[] {
  return disabledBy(selection).flatMap((name) => {
    const { loss } = switches[name]!;
    return loss === undefined ? [] : `${name} is disabled, so ${loss}`;
  });
}

/** The first mention of a controller decides. Without one, it runs only if the list has "*". */
function disabledBy(selection: string): string[] {
  const words = wordsOf(selection);
  return controllerNames.filter(
    (name) => words.find((word) => mentions(word, name))?.startsWith("-") ?? !words.includes("*"),
  );
}

function mentions(word: string, name: string): boolean {
  return [name, switches[name]!.alias].includes(word.replace(/^-/, ""));
}

function wordsOf(text: string): string[] {
  return text.split(",").map((word) => word.trim());
}
