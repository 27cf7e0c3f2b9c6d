/** The Kubernetes API of this machine's node, as the cluster's administrator. */
import { version } from "#base/version.ts";
import { createClient } from "#client/client.ts";
import { httpsTransport } from "#client/https-transport.ts";
import { readKubeconfig } from "#client/kubeconfig.ts";
import type { ApiClient } from "#client/types.ts";
import { kubeconfigPath } from "../management-client.ts";

export async function withAdminClient<T>(
  dataDir: string,
  work: (client: ApiClient) => Promise<T>,
): Promise<T> {
  const transport = httpsTransport(readKubeconfig(kubeconfigPath(dataDir)).transport);
  try {
    return await work(createClient({ transport: transport.handler, userAgent: `trivet-cli/${version}` }));
  } finally {
    await transport.close();
  }
}
