/**
 * Whose a hostname is: the namespace's that has the oldest Ingress or Gateway for it. Others may add paths to it, but not
 * decide what holds for all its paths: its certificate, and whether its TLS is passed on.
 */
import type { KubeObject } from "#kinds/object.ts";
import { anyHostname } from "./patterns.ts";
import { keyOf, namespaceOf, oldestFirst, Problem } from "./view.ts";

export class Owners {
  readonly #oldest = new Map<string, KubeObject>();

  /** A route's hostname is claimed by its Gateway. */
  claim(hostname: string, object: KubeObject): void {
    const other = this.#oldest.get(hostname);
    if (hostname !== anyHostname && (other === undefined || oldestFirst(object, other) < 0))
      this.#oldest.set(hostname, object);
  }

  get hostnames(): Iterable<string> {
    return this.#oldest.keys();
  }

  objectionTo(object: KubeObject, hostname: string): Problem | undefined {
    const owner = this.#oldest.get(hostname);
    if (owner === undefined || namespaceOf(owner) === namespaceOf(object)) return undefined;
    const message = `the TLS of ${hostname} is decided by the older ${owner.kind} ${keyOf(owner)}`;
    return new Problem("HostnameConflict", message);
  }
}
