/** The public interface of `trivet/testing`. Later releases must keep it working. */
/// <reference lib="esnext.disposable" preserve="true" />

export interface TestClusterOptions {
  /** The number of simulated nodes, from 0 to 1000. Default: 1. */
  nodes?: number | undefined;
  /** CRDs and other objects to install first: YAML or JSON files, directories of such files, or objects. */
  manifests?: readonly (string | URL | object)[] | undefined;
}

export interface TestCluster extends AsyncDisposable {
  /** The text of an administrator's kubeconfig. */
  readonly kubeconfig: string;
  /** A file with that text, for `KUBECONFIG`. It is deleted when the cluster stops. */
  readonly kubeconfigPath: string;
  /** A serving certificate for a webhook on 127.0.0.1 or localhost, with its key and CA, in PEM format. */
  readonly webhookTls: { readonly cert: string; readonly key: string; readonly ca: string };
  /** Stops the cluster and discards its data. It also stops when this process exits. */
  stop(): Promise<void>;
}

/** Starts a private control plane on loopback. Its nodes are simulated: pods become Ready, but no container runs. */
export function startTestCluster(options?: TestClusterOptions): Promise<TestCluster>;
