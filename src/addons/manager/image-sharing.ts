/**
 * Defines the add-on that copies imported container images to every node. The catalogue is a ConfigMap that lists those
 * images, and nodes share images while it exists. Each control-plane node serves the HTTP route that updates it.
 */
import type { HttpHandler } from "#lib/base/http.ts";
import { catalogueName, catalogueNamespace, cataloguePath } from "#kube/contracts/shared-images.ts";
import type { AddonServer, AddonContext } from "./addon.ts";

/** `loadRoute` is called on the first request. The route does its own authorization. */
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
      let route: Promise<HttpHandler> | undefined;
      const remove = context.addRoute({
        prefix: cataloguePath,
        handler: async (request) => (await (route ??= loadRoute(context)))(request),
      });
      return { close: async () => remove() };
    },
  };
}
