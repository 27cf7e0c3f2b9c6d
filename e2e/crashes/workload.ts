/** Pods with volumes of each kind, and the objects that they need. Every container notes on its node that it has started. */
import { demoImage } from "#cli/demo.ts";
import type { Client } from "#client/types.ts";
import {
  configMaps,
  namespaces,
  persistentVolumeClaims,
  persistentVolumes,
} from "#controllers/kubernetes.ts";
import { secrets, storageClasses } from "#controllers/kubernetes.ts";
import type { Pod } from "#controllers/kubernetes.ts";

export const namespace = "crashes";
/** On the node: a file for each container, with a line for each of its starts. */
export const startsDirectory = "/var/lib/crashes/starts";
export const staticDirectory = "/var/lib/crashes/static";

/** steady: stays to the end. passing: is deleted at any moment. once: ends by itself, and must never be run again. */
export type Life = "steady" | "passing" | "once";

function claimOf(storageClassName: string, volumeMode = "Filesystem"): object {
  const spec = {
    storageClassName,
    volumeMode,
    accessModes: ["ReadWriteOnce"],
    resources: { requests: { storage: "8Mi" } },
  };
  return { ephemeral: { volumeClaimTemplate: { spec } } };
}

const fields = [{ path: "name", fieldRef: { fieldPath: "metadata.name" } }];
const blockVolume = claimOf("local", "Block");

/** Each pod has two of them, in turn. */
const kinds: readonly object[] = [
  claimOf("local"),
  { emptyDir: { medium: "Memory" } },
  blockVolume,
  { configMap: { name: "settings" } },
  claimOf("crashes-directories"),
  { image: { reference: demoImage, pullPolicy: "Never" } },
  { persistentVolumeClaim: { claimName: "static" } },
  { secret: { secretName: "settings" } },
  { downwardAPI: { items: fields } },
];

export async function prepareWorkload(api: Client, node: string): Promise<void> {
  const metadata = { name: "settings", namespace };
  await api.create(namespaces, { metadata: { name: namespace } });
  await api.create(configMaps, { metadata, data: { key: "value" } });
  await api.create(secrets, { metadata, stringData: { key: "value" } });
  const parameters = { enforcement: "none" };
  await api.create(storageClasses, {
    metadata: { name: "crashes-directories" },
    provisioner: "local.trivet.dev",
    volumeBindingMode: "WaitForFirstConsumer",
    parameters,
  });
  const both = { storageClassName: "", accessModes: ["ReadWriteOnce"] };
  const onNode = { key: "kubernetes.io/hostname", operator: "In", values: [node] };
  await api.create(persistentVolumes, {
    metadata: { name: "crashes-static" },
    spec: {
      ...both,
      capacity: { storage: "1Mi" },
      local: { path: staticDirectory },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [onNode] }] } },
    },
  });
  await api.create(persistentVolumeClaims, {
    metadata: { name: "static", namespace },
    spec: { ...both, volumeName: "crashes-static", resources: { requests: { storage: "1Mi" } } },
  });
}

/** The pod with this number. Besides its two it has a token, a hostPath, and a subPath of an emptyDir. */
export function podOf(number: number, life: Life, node: string): Omit<Pod, "status"> {
  const own = [0, 1].map((at) => ({ name: `own-${at}`, source: kinds[(2 * number + at) % kinds.length] }));
  const name = `${life}-${number}`;
  const present = own.map((each) => `test -e /${each.name}`).join(" && ");
  const rest = life === "once" ? "sleep 1" : "exec demo";
  const container = {
    name: "main",
    image: demoImage,
    command: ["sh", "-ec", `echo started >> /starts/${name}; ${present}; ${rest}`],
    volumeMounts: [
      { name: "starts", mountPath: "/starts" },
      { name: "scratch", mountPath: "/scratch", subPath: "part" },
      ...own
        .filter(({ source }) => source !== blockVolume)
        .map((each) => ({ name: each.name, mountPath: `/${each.name}` })),
    ],
    volumeDevices: own
      .filter(({ source }) => source === blockVolume)
      .map((each) => ({ name: each.name, devicePath: `/${each.name}` })),
    ...(life !== "once" && {
      readinessProbe: { httpGet: { path: "/healthz", port: 8080 }, periodSeconds: 2, timeoutSeconds: 10 },
      livenessProbe: { exec: { command: ["true"] }, periodSeconds: 5, timeoutSeconds: 30 },
    }),
  };
  return {
    metadata: { name, namespace },
    spec: {
      nodeSelector: { "kubernetes.io/hostname": node },
      // The node is not ready for much of the time.
      tolerations: [{ operator: "Exists" }],
      restartPolicy: life === "once" ? "Never" : "Always",
      terminationGracePeriodSeconds: 2,
      securityContext: { fsGroup: 2000 },
      containers: [container],
      volumes: [
        { name: "starts", hostPath: { path: startsDirectory } },
        { name: "scratch", emptyDir: {} },
        ...own.map((each) => ({ name: each.name, ...each.source })),
      ],
    },
  };
}
