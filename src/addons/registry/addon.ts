/** The server of the `registry` add-on. Its implementation is loaded on first use. See DESIGN.md. */
import { registryHost, registryPath } from "#kube/contracts/registry.ts";
import type { AddonServer, ApiExtensions } from "#addons/manager/addon.ts";
import type { RegistryContext } from "./context.ts";
import { registryService } from "./service.ts";
import { Lazy } from "#lib/async/on-demand.ts";

/** Tells tools such as Tilt where to push (KEP-1755). */
const localRegistryHosting = {
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata: { namespace: "kube-public", name: "local-registry-hosting" },
  data: { "localRegistryHosting.v1": `host: "${registryHost}"\n` },
};

export function registryAddon(api: ApiExtensions, context: RegistryContext): AddonServer {
  const registry = new Lazy(async () => new (await import("./registry.ts")).Registry(context));
  // The route is also served while the add-on is disabled, because that is when its data is purged.
  api.addRoute({
    path: `${registryPath}/*`,
    // A role with GET access to all paths must not read the passwords.
    methods: ["POST"],
    access: "rbac",
    handler: async (request) => (await registry.get()).handle(request),
  });
  return {
    objects: [registryService],
    defaultObjects: [localRegistryHosting],
    prepare: async () => (await registry.get()).prepare(),
    start: async () => (await registry.get()).start(),
  };
}
