/** The messages between a test cluster's process and its owner, which is the process that started it. */
import type { TestCluster } from "./interface.d.ts";

export type Access = Pick<TestCluster, "kubeconfig" | "kubeconfigPath" | "webhookTls">;

export interface ClusterSpec {
  nodes: number;
  /** Paths and objects. */
  manifests: readonly (string | object)[];
}

export type OwnerMessage =
  /** `directory` does not exist yet. */
  | { type: "start"; spec: ClusterSpec; directory: string }
  /** Names the process to terminate if the owner is killed. */
  | { type: "command"; pid?: number | undefined };

export type ClusterMessage = { access: Access } | { error: string };
