/** Starts a complete API server that checks Trivet's ConfigMaps as a node's does. */
import type { TestContext } from "node:test";
import { trivetConfigMaps } from "#apiserver/admission/trivet-config-maps.ts";
import { testServer } from "#apiserver/server/server.test-support.ts";
import type { ApiServer } from "#apiserver/server/server.ts";
import { createClient } from "#kube/client/client.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { configMaps } from "#kube/kinds/resources.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { undoManager } from "#ops/undo/plan/step.ts";
import { configMapRules } from "./config-map-rules.ts";
import { cronJobZone } from "./cron-job-zone.ts";
import { settingsWarnings } from "./settings-warnings.ts";

export async function start(t: TestContext) {
  const backend = new MemoryBackend();
  const rules = configMapRules(() => server.registry, "cluster.local");
  const enforced = new Map(rules);
  const server: ApiServer = testServer({
    backend,
    extraAdmission: [
      cronJobZone(
        () => server.registry,
        () => client,
      ),
      trivetConfigMaps(enforced, undoManager),
    ],
  });
  t.after(async () => {
    await server.close();
    await backend.close();
  });
  await server.ready();
  const headers: string[] = [];
  const client: ApiClient = createClient({
    async transport(request) {
      const response = await server.handler({
        ...request,
        user: { name: "admin", groups: ["system:masters"] },
      });
      if (response.headers["warning"]) headers.push(String(response.headers["warning"]));
      return response;
    },
    userAgent: "test",
  });
  return {
    client,
    headers,
    registry: server.registry,
    configure: (name: string, data: object) =>
      client.create(configMaps, { metadata: { namespace: "kube-system", name }, data }),
    status: () => settingsWarnings(server.registry, rules),
    /** Writes without validation, as through the API server of an earlier release. */
    unchecked: async (write: () => Promise<unknown>) => {
      enforced.clear();
      await write();
      for (const [name, load] of rules) enforced.set(name, load);
    },
  };
}
