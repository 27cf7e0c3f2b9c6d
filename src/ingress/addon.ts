/**
 * Starts the `ingress` add-on, the built-in Ingress and Gateway API controller, which runs an nginx proxy on every
 * node. Its implementation is loaded only when the add-on is enabled. See README.md.
 */
import type { AddonServer } from "#addons/manager/addon.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { ServerOptions } from "./control/server.ts";
import { className, controllerName, httpPort, httpsPort } from "./names.ts";
import { ingressService } from "./plan/service-object.ts";

export interface IngressAddonOptions extends Pick<
  ServerOptions,
  "onLeadership" | "isReserved" | "clusterDomain" | "hasExternalProxy"
> {
  /** The directory of this node's proxy. Undefined if the node runs no pods. */
  dir: string | undefined;
}

export function ingressAddon({ dir, ...options }: IngressAddonOptions): AddonServer {
  return {
    objects: [
      {
        apiVersion: "networking.k8s.io/v1",
        kind: "IngressClass",
        metadata: { name: className },
        spec: { controller: controllerName },
      },
      ingressService([httpPort, httpsPort]),
    ],
    nextSteps: () => [
      `kubectl create ingress web --class ${className} --rule 'web.example.org/*=web:80'`,
      "kubectl get ingress     # shows the addresses that the hostname must resolve to",
      `for a Gateway, set gatewayClassName: ${className}`,
    ],
    async prepare() {
      if (dir === undefined) return;
      const { ensureNginx } = await import("./node/installation.ts");
      await ensureNginx(dir).catch((cause: Error) => {
        throw new StatusError("Forbidden", cause.message, { cause });
      });
    },
    start: async (context) => (await import("./control/server.ts")).startServer({ ...context, ...options }),
  };
}
