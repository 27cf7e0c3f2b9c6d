/**
 * Records on disk what NetworkPolicy enforcement cannot learn from the API after a restart: which namespaces have
 * policies, for a start without the API, and the static pods, whose mirror pods the API may have refused.
 */
import { join } from "node:path";
import * as v from "valibot";

import type { Logger } from "#lib/base/ports.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { readIfExists, removeDurably, writeFileAtomicSync } from "#lib/host/files.ts";
import type { Pod } from "#network/state/objects.ts";

const namespacesFile = "policy-namespaces.json";
const staticPodsFile = "static-pods.json";

const portSchema = v.object({
  name: v.exactOptional(v.string()),
  protocol: v.exactOptional(v.picklist(["TCP", "UDP", "SCTP"])),
  containerPort: v.number(),
});
const podSchema = v.object({
  metadata: v.object({
    namespace: v.string(),
    name: v.string(),
    uid: v.string(),
    labels: v.exactOptional(v.record(v.string(), v.string())),
  }),
  spec: v.object({
    nodeName: v.string(),
    containers: v.array(v.object({ name: v.string(), ports: v.array(portSchema) })),
  }),
  status: v.object({ podIPs: v.array(v.object({ ip: v.string() })) }),
});

/** A failed write never throws, because a failing disk must not keep policies from being enforced. */
export class PolicyRecord {
  readonly #directory: string;
  readonly #logger: Logger;

  constructor(directory: string, logger: Logger) {
    this.#directory = directory;
    this.#logger = logger;
  }

  /** Returns true if the record is missing or corrupt. */
  mayHavePolicies(namespace: string): boolean {
    return tryParseJson(v.array(v.string()), this.#read(namespacesFile))?.includes(namespace) ?? true;
  }

  setNamespaces(namespaces: readonly string[]): void {
    this.#write(namespacesFile, [...new Set(namespaces)].sort());
  }

  staticPods(): Pod[] {
    return tryParseJson(v.array(podSchema), this.#read(staticPodsFile)) ?? [];
  }

  setStaticPods(pods: readonly Pod[]): void {
    this.#write(staticPodsFile, pods);
  }

  #read(name: string): string {
    return readIfExists(join(this.#directory, name)) ?? "";
  }

  #write(name: string, value: unknown): void {
    const [path, text] = [join(this.#directory, name), JSON.stringify(value)];
    try {
      if (this.#read(name) === text) return;
      // If the write fails, no outdated record remains.
      removeDurably(path);
      writeFileAtomicSync(path, text);
    } catch (error) {
      this.#logger.warn("failed to record the state of NetworkPolicies", { path, error: String(error) });
    }
  }
}
