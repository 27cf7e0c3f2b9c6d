/**
 * Defines the add-on that copies imported container images to every node. The catalogue is a ConfigMap that lists those
 * images, and nodes share images while it exists. Each control-plane node serves the routes that update it.
 */
import type { HttpHandler, RouteAccess } from "#lib/base/http.ts";
import { Lazy } from "#lib/async/on-demand.ts";
import { catalogueName, catalogueNamespace, cataloguePath } from "#kube/contracts/shared-images.ts";
import type { AddonServer, AddonContext } from "./addon.ts";

/** `loadRoute` is called on the first request. */
export function imageSharingAddon(loadRoute: (context: AddonContext) => Promise<HttpHandler>): AddonServer {
  return {
    objects: [
      {
        apiVersion: "v1",
        kind: "ConfigMap",
        metadata: { namespace: catalogueNamespace, name: catalogueName },
      },
    ],
    async start(context) {
      const route = new Lazy(() => loadRoute(context));
      const handler: HttpHandler = async (request) => (await route.get())(request);
      const add = (verb: string, access: RouteAccess) =>
        context.addRoute({ path: `${cataloguePath}/${verb}`, methods: ["POST"], access, handler });
      const removers = [
        add("offer", "nodes and administrators"),
        add("approve", "administrators"),
        add("remove", "administrators"),
      ];
      return { close: async () => removers.forEach((remove) => remove()) };
    },
  };
}
