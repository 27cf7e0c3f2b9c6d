/** Runs the backend conformance tests with Trivet's etcd client connected to Trivet's own etcd API. */
import { backendConformance } from "#lib/backend/backend-conformance.test-support.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { EtcdBackend } from "./client-backend.ts";
import { serveApi } from "./etcd-api.test-support.ts";
import { issueTls } from "./tls.test-support.ts";

backendConformance("Trivet's etcd API as an external etcd", async () => {
  const tls = await issueTls("127.0.0.1");
  const api = await serveApi(new MemoryBackend(), tls);
  const backend = await EtcdBackend.open({
    endpoints: [`https://127.0.0.1:${api.port}`],
    tls,
    clusterId: "cluster",
    member: { id: "0000000000000007", name: "one", apiAddress: "", failureDomain: "" },
    logger: silentLogger,
  });
  await new Promise<void>((resolve) => {
    const unsubscribe = backend.onLeadership(({ leading }) => {
      if (leading) setImmediate(() => (unsubscribe(), resolve()));
    });
  });
  return {
    backend,
    async close() {
      await backend.close();
      await api.close();
    },
  };
});
