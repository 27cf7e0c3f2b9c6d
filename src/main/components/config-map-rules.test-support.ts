/** Starts a complete API server that checks Trivet's ConfigMaps as a node's does. */
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { trivetConfigMaps } from "#apiserver/admission/trivet-config-maps.ts";
import { testServer } from "#apiserver/server/server.test-support.ts";
import type { ApiServer } from "#apiserver/server/server.ts";
import { createClient } from "#kube/client/client.ts";
import { configMaps } from "#kube/kinds/resources.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { undoManager } from "#ops/undo/plan/step.ts";
import { configMapRules } from "./config-map-rules.ts";
import { SettingsWarnings } from "./settings-warnings.ts";

export async function start(t: TestContext) {
  const backend = new MemoryBackend();
  const journal = mkdtempDisposableSync(join(tmpdir(), "trivet-journal-"));
  const warnings = new SettingsWarnings(() => server.registry);
  const rules = configMapRules("cluster.local");
  const enforced = new Map(rules);
  const server: ApiServer = testServer({
    backend,
    extraAdmission: [warnings, trivetConfigMaps(enforced, undoManager)],
  });
  t.after(async () => {
    await server.close();
    await backend.close();
    journal.remove();
  });
  await server.ready();
  const headers: string[] = [];
  const client = createClient({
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
    journal: journal.path,
    configure: (name: string, data: object) =>
      client.create(configMaps, { metadata: { namespace: "kube-system", name }, data }),
    status: () => warnings.ofCluster(rules, journal.path),
    /** Writes without validation, as through the API server of an earlier release. */
    unchecked: async (write: () => Promise<unknown>) => {
      enforced.clear();
      await write();
      for (const [name, load] of rules) enforced.set(name, load);
    },
  };
}
