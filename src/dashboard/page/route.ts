/**
 * Hash-based routing. The URL fragment selects the page. It contains object names, but never text that a user typed.
 */
import { Store } from "./state.ts";

export const route = new Store(parseHash(location.hash));
addEventListener("hashchange", () => route.set(parseHash(location.hash)));

/** The selected namespace, or "" for all namespaces. */
export const namespace = new Store(sessionStorage.getItem("namespace") ?? "");
namespace.subscribe(() => sessionStorage.setItem("namespace", namespace.value));

export function href(...parts: string[]): string {
  return `#/${parts.map(encodeURIComponent).join("/")}`;
}

/** Returns the link to an object's page. `kind` is a kind's id, such as "deployments.apps". */
export function objectHref(
  kind: string,
  object: { namespace?: string | undefined; name?: string | undefined },
  ...tab: string[]
): string {
  return href("object", kind, object.namespace || "-", object.name ?? "", ...tab);
}

function parseHash(hash: string): string[] {
  try {
    return hash.slice(2).split("/").map(decodeURIComponent);
  } catch {
    return [hash];
  }
}
