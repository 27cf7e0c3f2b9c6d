/**
 * Parses an Ingress into its options and its access control (`protection` for its own paths, `hostProtection` for whole
 * hosts), and estimates its size in the routing table. Parsing reads no other objects, takes linear time, and runs once
 * per version of the Ingress.
 */
import { isHostWide } from "./annotation-names.ts";
import { Annotations } from "./annotations.ts";
import { entryBytes, sizeOf, sumOf } from "./budgets.ts";
import { accessControlOf } from "./ingress-auth.ts";
import { parseIngressOptions } from "./ingress-options.ts";
import type { IngressOptions } from "./ingress-options.ts";
import { anyHostname } from "./patterns.ts";
import { restrictsAccess } from "./sites.ts";
import type { HostProtection, Protection } from "./sites.ts";
import { keyOf, namespaceOf } from "./view.ts";
import type { Ingress } from "./view.ts";

export interface ParsedIngress {
  object: Ingress;
  annotations: Annotations;
  options: IngressOptions;
  protection: Protection | undefined;
  hostProtection: HostProtection | undefined;
  /** The hosts of the rules, with "*" for a rule without a host. */
  hosts: string[];
  /** The estimated size of the Ingress in the routing table. */
  bytes: number;
}

const cache = new WeakMap<Ingress, ParsedIngress>();

/**
 * Checking one `tls` entry against one host counts as this many bytes, so that the size limit also bounds that work.
 */
const certificateCheckBytes = 16;
const serverNameBytes = 200;

export function parseIngress(object: Ingress): ParsedIngress {
  return cache.getOrInsertComputed(object, parse);
}

function parse(object: Ingress): ParsedIngress {
  const annotations = new Annotations(object);
  const options = parseIngressOptions(annotations, keyOf(object));
  const { hostWide, ...access } = accessControlOf(annotations, namespaceOf(object));
  annotations.rejectUnread();
  const protection = { ...access, isClosed: annotations.unenforceable.size > 0 };
  const rules = object.spec?.rules?.length ? object.spec.rules : [{}];
  const hosts = [...new Set(rules.map(({ host }) => host || anyHostname))];
  const namesHost = hosts.some((host) => host !== anyHostname);
  const closesHosts = annotations.unenforceable.keys().some((key) => isHostWide(key, namesHost));
  return {
    object,
    annotations,
    options,
    protection: unlessEmpty(protection),
    hostProtection: unlessEmpty({ object, isClosed: closesHosts, ...hostWide }),
    hosts,
    bytes: estimateBytes(object, options, hosts) + (hosts.length + options.aliases.length) * sizeOf(access),
  };
}

function unlessEmpty<T extends Protection>(protection: T): T | undefined {
  return restrictsAccess(protection) || protection.strippedHeaders.length > 0 ? protection : undefined;
}

function estimateBytes({ spec }: Ingress, options: IngressOptions, hosts: string[]): number {
  const { rules = [], tls = [], defaultBackend } = spec ?? {};
  const { aliases, appRoot } = options;
  const bytesPerPath = entryBytes + settingsBytesOf(options);
  const implicitPaths = Number(defaultBackend !== undefined) + Number(appRoot !== undefined);
  const bytesPerPort = sumOf(rules, ({ host, http }) => {
    const paths = sumOf(http?.paths ?? [], ({ path = "" }) => bytesPerPath + path.length);
    return (host ? 1 + aliases.length : 1) * (paths + implicitPaths * bytesPerPath || entryBytes);
  });
  const names = hosts.length + aliases.length;
  const certificates = sumOf(
    tls,
    (entry) => (entry.hosts?.length || names) * serverNameBytes + names * certificateCheckBytes,
  );
  return 2 * bytesPerPort + certificates;
}

/** Returns the size that the annotations add to each path. */
export function settingsBytesOf({
  guards,
  changes,
  rewrite,
  session,
  canary,
  appRoot,
}: IngressOptions): number {
  return sizeOf([guards, changes, rewrite, session, canary, appRoot]);
}
