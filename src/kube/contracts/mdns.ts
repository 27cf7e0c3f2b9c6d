/**
 * Defines the API contract of the `mdns` add-on. The leader publishes the `.local` names in an annotation of a Service
 * that carries no traffic, because all nodes watch Services anyway. Each node answers for those names, and reports
 * the outcome in an annotation of its Node.
 */
import * as v from "valibot";
import { tryParseJson } from "#lib/base/validate.ts";
import { parseIp } from "#kube/kinds/ip.ts";
import { dnsLabelErrors } from "#kube/kinds/names.ts";
import type { KubeObject } from "#kube/kinds/object.ts";

export const tableAnnotation = "trivet.dev/mdns-table";
export const reportAnnotation = "trivet.dev/mdns-report";

export interface NameTable {
  /** A name without addresses is not answered, but stays reserved for its namespace. */
  names: { name: string; namespace: string; addresses: string[] }[];
  /** Maps each published address that belongs to a node to that node's name. */
  nodes: Record<string, string>;
}

export interface NodeReport {
  /** The network interfaces on which the node answers. */
  devices: string[];
  /** The names that a host outside the cluster holds, each with that host's address or name. */
  conflicts: { name: string; holder: string }[];
  errors: string[];
}

const tableSchema = v.object({
  names: v.array(
    v.object({
      name: v.pipe(v.string(), v.check(isLocalName)),
      namespace: v.string(),
      addresses: v.array(
        v.pipe(
          v.string(),
          v.check((each) => parseIp(each) !== undefined),
        ),
      ),
    }),
  ),
  nodes: v.record(v.string(), v.string()),
});
const reportSchema = v.object({
  devices: v.array(v.string()),
  conflicts: v.array(v.object({ name: v.string(), holder: v.string() })),
  errors: v.array(v.string()),
});

/** Returns true for a valid lowercase DNS name below `local`. */
export function isLocalName(name: string): boolean {
  return (
    name.endsWith(".local") &&
    name.length <= 253 &&
    name.split(".").every((label) => dnsLabelErrors(label).length === 0)
  );
}

/** Clients look these names up automatically, and take their proxy, router or mail server from the result. */
export function isReservedLocalName(name: string): boolean {
  return /^(wpad|isatap|autodiscover|autoconfig|localhost)\./.test(name);
}

/** Returns the name under which a host's own responder, such as Avahi, publishes the host. */
export function localNameOfHost(hostname: string): string {
  return `${hostname.split(".")[0]!.toLowerCase()}.local`;
}

/** A missing or malformed table has no names. */
export function tableOf(service: KubeObject | undefined): NameTable {
  const text = service?.metadata.annotations?.[tableAnnotation] ?? "";
  return tryParseJson(tableSchema, text) ?? { names: [], nodes: {} };
}

export function reportOf({ metadata }: KubeObject): NodeReport | undefined {
  return tryParseJson(reportSchema, metadata.annotations?.[reportAnnotation] ?? "");
}
