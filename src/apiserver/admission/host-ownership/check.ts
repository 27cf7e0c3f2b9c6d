/** Compares the hostnames that a write claims with their owners in the watch caches, and checks the author's rights. */
import { resourceAttributes } from "#apiserver/auth/authorizer.ts";
import type { Authorizer } from "#apiserver/auth/authorizer.ts";
import type { Entry } from "#apiserver/registry/cache/entry.ts";
import type { WatchHub } from "#apiserver/registry/cache/watch-hub.ts";
import { objectKey } from "#apiserver/registry/registry.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { cachedObject } from "#apiserver/registry/stored.ts";
import {
  gatewayApiGroup,
  hostClaimsOf,
  hostResources,
  parseSeniority,
  seniorityRecord,
  shareHostsAnnotation,
} from "#kube/contracts/host-claims.ts";
import type { GatewayLookup, HostClaims } from "#kube/contracts/host-claims.ts";
import { holderOf, HostOwners, isUnbounded } from "#kube/contracts/host-owners.ts";
import type { Holder } from "#kube/contracts/host-owners.ts";
import { settingsNamespace } from "#kube/contracts/settings.ts";
import type { ConfigMap } from "#kube/kinds/types/core-v1.d.ts";
import type { AdmissionRequest } from "../admission.ts";
import { rejection } from "../rejection.ts";

const holderCache = new WeakMap<Entry, Holder>();

export async function checkHosts(
  request: AdmissionRequest,
  { registry, hub, authorizer }: { registry: ResourceRegistry; hub: WatchHub; authorizer: Authorizer },
): Promise<void> {
  const { object, old, user, namespace, verb = "create" } = request;
  const { group, plural } = request.resource.kind;
  const kind = hostResources.find((each) => each.plural === plural)?.kind;
  if (kind === undefined || object === undefined) return;
  const mayWriteIn = async (target: string): Promise<boolean> =>
    (
      await authorizer.authorize(
        resourceAttributes(user, verb, { group, resource: plural, namespace: target }),
      )
    ).allowed;
  if (await mayWriteIn("")) return;
  // The owner's object may just have been written through another server.
  await hub.waitForNewest();
  const gatewayOf = gatewayLookup(registry);
  const hostnames = extendedHostnames(
    hostClaimsOf(kind, object, gatewayOf),
    old ? hostClaimsOf(kind, old, gatewayOf) : new Map(),
  );
  if (hostnames.length === 0) return;
  const unbounded = hostnames.find(isUnbounded);
  if (unbounded !== undefined) {
    const subject = unbounded === "*" ? "a rule, listener or route without a hostname" : unbounded;
    throw rejection(
      request,
      `${subject} would receive requests for the hosts of every namespace: specify your own hostname, or ask an administrator to apply the object`,
    );
  }
  const labels = cachedObject(registry, "", "namespaces", "", namespace)?.metadata.labels ?? {};
  for (const [owner, hostname] of ownersIn(registry).conflicts({ kind, namespace, labels }, hostnames))
    if (!(await mayWriteIn(owner)))
      throw rejection(
        request,
        `${hostname} belongs to namespace ${owner}, where user "${user.name}" may not ${verb} ${plural}: its owner can share it with the annotation ${shareHostsAnnotation}=${namespace}`,
      );
}

/** Returns the hostnames on which the object takes requests that it did not take before. */
function extendedHostnames(claims: HostClaims, old: HostClaims): string[] {
  // Many hostnames can share one large set of keys.
  const compared = new Map<object, Map<object, boolean>>();
  const isKnown = (keys: ReadonlySet<string>, before: ReadonlySet<string> | undefined): boolean =>
    before !== undefined &&
    compared.getOrInsert(keys, new Map()).getOrInsertComputed(before, () => keys.isSubsetOf(before));
  return [...claims]
    .filter(([hostname, keys]) => !isKnown(keys, old.get(hostname)))
    .map(([hostname]) => hostname);
}

function gatewayLookup(registry: ResourceRegistry): GatewayLookup {
  const stored = registry.findAnyVersion(gatewayApiGroup, "gateways")?.stored;
  const decoded = new Map<string, ReturnType<GatewayLookup>>();
  return (namespace, name) =>
    stored &&
    decoded.getOrInsertComputed(objectKey(stored, namespace, name), (key) => stored.cache.get(key)?.decode());
}

function ownersIn(registry: ResourceRegistry): HostOwners {
  const holders = hostResources.flatMap(({ group, plural, kind }) => {
    const cache = registry.findAnyVersion(group, plural)?.stored?.cache;
    // An object that cannot be decrypted may own any hostname.
    cache?.checkReadable({ group, resource: plural }, "");
    return (cache?.list("") ?? []).map((entry) =>
      holderCache.getOrInsertComputed(entry, () => holderOf(kind, entry.decode())),
    );
  });
  const record: ConfigMap | undefined = cachedObject(
    registry,
    "",
    "configmaps",
    settingsNamespace,
    seniorityRecord.name,
  );
  return new HostOwners(holders, parseSeniority(record?.data?.[seniorityRecord.key] ?? ""));
}
