/** Finds the running pods that have kept a token or a CA certificate from before a key rotation. Pure. */
import type { Container, KeyToPath, Volume } from "#kube/kinds/types/core-v1.d.ts";
import { servingBundlePrefix, servingSignerName } from "#kube/contracts/serving-trust-bundle.ts";
import type { Pod } from "#kube/kinds/resources.ts";

/** Each pod is listed once, as NAMESPACE/NAME. */
export interface StalePods {
  /** A container has a token that the kubelet cannot replace: in its environment, or mounted with `subPath`. */
  withOldToken: string[];
  /** A container was given the old CA. It works, because servers present cross-certificates. */
  withOldAuthority: string[];
}

/** Returns the keys of a Secret or ConfigMap that a rotation replaces. */
type RotatedKeys = (kind: "Secret" | "ConfigMap", name: string | undefined) => string[];

/** `tokenSecrets` holds the NAMESPACE/NAME of each ServiceAccount token Secret. */
export function findStalePods(
  pods: readonly Pod[],
  tokenSecrets: readonly string[],
  finishedMs: number,
): StalePods {
  const stale: StalePods = { withOldToken: [], withOldAuthority: [] };
  for (const pod of pods) {
    const { namespace, name } = pod.metadata;
    const rotatedKeys: RotatedKeys = (kind, source) => {
      if (kind === "ConfigMap") return source === "kube-root-ca.crt" ? ["ca.crt"] : [];
      return tokenSecrets.includes(`${namespace}/${source}`) ? ["token", "ca.crt"] : [];
    };
    const keys = runningSince(pod, finishedMs).flatMap((container) => [
      ...keysInEnvironment(container, rotatedKeys),
      ...staleMountedKeys(container, pod.spec?.volumes ?? [], rotatedKeys),
    ]);
    if (keys.length > 0)
      (keys.includes("token") ? stale.withOldToken : stale.withOldAuthority).push(`${namespace}/${name}`);
  }
  return stale;
}

function runningSince({ metadata, spec, status }: Pod, timeMs: number): Container[] {
  if (metadata.deletionTimestamp !== undefined) return [];
  const running = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])]
    .filter(({ state }) => Date.parse(state?.running?.startedAt ?? "") <= timeMs)
    .map(({ name }) => name);
  return [...(spec?.initContainers ?? []), ...(spec?.containers ?? [])].filter(({ name }) =>
    running.includes(name),
  );
}

function keysInEnvironment({ env = [], envFrom = [] }: Container, rotatedKeys: RotatedKeys): string[] {
  return [
    ...envFrom.flatMap(({ secretRef, configMapRef }) =>
      rotatedKeys(secretRef ? "Secret" : "ConfigMap", (secretRef ?? configMapRef)?.name),
    ),
    ...env.flatMap(({ valueFrom: { secretKeyRef, configMapKeyRef } = {} }) => {
      const reference = secretKeyRef ?? configMapKeyRef;
      return rotatedKeys(secretKeyRef ? "Secret" : "ConfigMap", reference?.name).filter(
        (key) => key === reference?.key,
      );
    }),
  ];
}

/** Client libraries reread a mounted token, but not the CA. A `subPath` mount never changes. */
function staleMountedKeys(
  { volumeMounts = [] }: Container,
  volumes: Volume[],
  rotatedKeys: RotatedKeys,
): string[] {
  return volumeMounts.flatMap(({ name, subPath, subPathExpr }) =>
    volumes
      .flatMap((volume) => (volume.name === name ? rotatedFiles(volume, rotatedKeys) : []))
      .filter(({ key, path }) =>
        subPath ? `${path}/`.startsWith(`${subPath}/`) : subPathExpr || key !== "token",
      )
      .map(({ key }) => key),
  );
}

function rotatedFiles(volume: Volume, rotatedKeys: RotatedKeys): KeyToPath[] {
  const select = (keys: string[], items: KeyToPath[] = []): KeyToPath[] =>
    items.length > 0
      ? items.filter(({ key }) => keys.includes(key))
      : keys.map((key) => ({ key, path: key }));
  return [
    ...select(rotatedKeys("Secret", volume.secret?.secretName), volume.secret?.items),
    ...select(rotatedKeys("ConfigMap", volume.configMap?.name), volume.configMap?.items),
    ...(volume.projected?.sources ?? []).flatMap(
      ({ secret, configMap, serviceAccountToken, clusterTrustBundle: bundle }) => [
        ...select(rotatedKeys("Secret", secret?.name), secret?.items),
        ...select(rotatedKeys("ConfigMap", configMap?.name), configMap?.items),
        ...(serviceAccountToken ? [{ key: "token", path: serviceAccountToken.path }] : []),
        ...(bundle?.signerName === servingSignerName || bundle?.name?.startsWith(servingBundlePrefix)
          ? [{ key: "ca.crt", path: bundle.path }]
          : []),
      ],
    ),
  ];
}
