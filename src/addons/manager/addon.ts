/**
 * A built-in add-on as a control-plane node runs it: its declaration, and a server in Trivet's own process that pulls
 * no image. The server's implementation is not loaded until the add-on is enabled.
 */
import { type AddonDeclaration, type AddonName, builtInAddons } from "#kube/contracts/addons.ts";
import type { MetricFamily } from "#lib/base/exposition.ts";
import type { DeclaredRoute } from "#lib/base/http.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { ExtensionResource } from "#kube/kinds/extension.ts";
import type { KubeObject } from "#kube/kinds/object.ts";

/** Extension points of the API server in this process. Each returns a function that removes the extension. */
export interface ApiExtensions {
  addRoute(route: DeclaredRoute): () => void;
  addResources(resources: readonly ExtensionResource[]): () => void;
}

export interface AddonContext extends ApiExtensions {
  /** A client for this node's API server, with cluster-admin permissions. */
  client: ApiClient;
  clock: Clock;
  logger: Logger;
}

export interface RunningAddon {
  /** Returns the current error, if any, and informational lines for `trivet status`. */
  report?(): { error: string | undefined; notes: string[] };
  /** Returns warnings for `trivet status` and the dashboard, each in the form "problem; next step". */
  warnings?(): string[];
  /** Returns metrics for the API server's /metrics. */
  metrics?(): MetricFamily[];
  /** Stops the add-on on this node. It does not delete the add-on's API objects. */
  close(): Promise<void>;
}

export interface Addon extends Pick<AddonDeclaration, "description" | "whenDisabled"> {
  name: string;
  requires: readonly string[];
  /** Objects that exist while the add-on is enabled. If an object has a `status`, that is applied too. */
  objects: readonly KubeObject[];
  /** Like `objects`, unless the administrator has created an object with the same name. */
  defaultObjects?: readonly KubeObject[];
  /** Returns the hints that `trivet enable` prints, one per line. `apiUrl` is "https://host:port". */
  nextSteps(apiUrl: string): string[];
  /**
   * Runs before the add-on is enabled, on the node that received the request. Throw a StatusError to reject the
   * request.
   */
  prepare?(): Promise<void>;
  /** Resolves once the add-on is running on this node. It should load its implementation with `import()`. */
  start(context: AddonContext): Promise<RunningAddon>;
}

export type AddonServer = Partial<
  Pick<Addon, "objects" | "defaultObjects" | "nextSteps" | "prepare" | "start">
>;

export function builtInAddon(name: AddonName, server: AddonServer = {}): Addon {
  const { nextSteps = [], requires = [], ...declaration } = builtInAddons[name];
  return {
    ...declaration,
    name,
    requires,
    objects: [],
    start: async () => ({ close: () => Promise.resolve() }),
    ...server,
    nextSteps: (apiUrl) => [...nextSteps, ...(server.nextSteps?.(apiUrl) ?? [])],
  };
}
