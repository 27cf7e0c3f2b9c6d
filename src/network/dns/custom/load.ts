/** Turns the data of coredns-custom into a router. This module is loaded once that ConfigMap exists. */
import type { ConfigMapData } from "../saved-settings.ts";
import type { Router } from "../zone.ts";
import { createRouter } from "./route.ts";
import { readCustomConfig } from "./server-blocks.ts";

/** After a syntax error, the previous router stays, so that a typo does not leak private names to public servers. */
export function loadRouter(
  data: ConfigMapData,
  previous: Router | undefined,
  clusterDomain: string,
): { router: Router; problems: string[] } {
  const config = readCustomConfig(data, clusterDomain);
  const router = previous !== undefined && config.hasSyntaxError ? previous : createRouter(config);
  return { router, problems: config.problems };
}
