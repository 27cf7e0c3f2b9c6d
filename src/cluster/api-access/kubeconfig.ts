/** Writes the node's admin kubeconfig. */
import { rmSync } from "node:fs";
import { joinHostPort } from "#lib/base/host-port.ts";
import { administratorName, currentTrivetCluster, formatKubeconfig } from "#kube/client/kubeconfig-text.ts";
import { localKubeconfigPath, readApiServers } from "#cluster/state/api-servers.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { pkiPath } from "#cluster/pki/files.ts";
import type { NodePki } from "#cluster/pki/pki.ts";
import { nodePaths } from "#cluster/state/paths.ts";

/**
 * The default context uses the API's virtual IP if one is set, and `ownServer` otherwise. If there is a virtual IP or
 * more than one node, each node also gets its own context. Without `clusterName`, the file keeps the name that it has.
 */
export function writeKubeconfig(
  dataDir: string,
  ownServer: string,
  pki: NodePki,
  clusterName?: string,
): void {
  const { kubeconfig } = nodePaths(dataDir);
  const previous = readIfExists(kubeconfig);
  const previousName = currentTrivetCluster(previous ?? "") ?? "trivet";
  // With the prefix, no chosen name looks like a cluster of kind or minikube, to which tools deploy without asking.
  const name = clusterName === undefined ? previousName : `trivet-${clusterName}`;
  const { address, nodes } = readApiServers(dataDir);
  const nodeServers = Object.entries(nodes).map(
    ([node, endpoint]) => [`${name}.${node}`, `https://${endpoint}`] as const,
  );
  const write = (path: string, server: string): void => {
    const text = formatKubeconfig({
      name,
      user: administratorName,
      server,
      moreServers: Object.fromEntries(nodeServers.length > 1 || address !== undefined ? nodeServers : []),
      ca: pki.trust.bundles.cluster,
      cert: pki.admin.certificate,
      key: pki.admin.key,
    });
    if (text !== readIfExists(path)) writeFileAtomicSync(path, text);
  };
  const credentials = [pki.admin.certificate, pki.trust.bundles.cluster];
  const isCurrent =
    name === previousName && credentials.every((pem) => previous?.includes(` ${btoa(pem)}\n`));
  if (previous !== undefined && !isCurrent) writeFileAtomicSync(outdatedCopiesMark(dataDir), "");
  if (address === undefined) {
    write(kubeconfig, ownServer);
    rmSync(localKubeconfigPath(dataDir), { force: true });
  } else {
    write(localKubeconfigPath(dataDir), ownServer);
    write(kubeconfig, `https://${joinHostPort(address, new URL(ownServer).port || 443)}`);
  }
}

/** This file exists from a change of the kubeconfig's credentials or name until the users' copies have them too. */
export function outdatedCopiesMark(dataDir: string): string {
  return pkiPath(dataDir, "kubeconfig-changed");
}
