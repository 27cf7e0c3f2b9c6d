/**
 * Defines how `trivet up` applies the settings that are stored in node.json, the node's identity. Most are immutable,
 * and the others need a restart. In each group, `facts` is the desired state and `actual` is the node's current state.
 */
import { splitHostPort } from "#lib/base/host-port.ts";
import type { DatastoreSettings, NodeIdentity } from "#cluster/state/identity.ts";
import { writeIdentity } from "#cluster/state/identity.ts";
import type { SettingItem } from "#ops/config/changes.ts";
import { singleItem } from "#ops/config/changes.ts";
import { digestOf } from "#ops/config/input-files.ts";
import type { SettingKey } from "#ops/config/settings.ts";
import { datastoreKeys, settingKeys, settings } from "#ops/config/settings.ts";
import { familiesIn, familyOf } from "#kube/kinds/ip-families.ts";
import { formatCidr, parseCidr } from "#kube/kinds/ip.ts";
import {
  canCorrectDatastore,
  checkEtcdApiPort,
  declaredDatastore,
  saveDatastore,
  saveEtcdApiPort,
} from "../datastore.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { hostAddresses } from "#ops/service/host-addresses.ts";
import { groupOf, type SettingsGroup } from "../group.ts";

/** Returns the values that a node and its cluster were created with, as they are written in a flag. */
export function immutableValues(identity: NodeIdentity): Partial<Record<SettingKey, string>> {
  const { name, role, failureDomain, ports, settings } = identity;
  return {
    name,
    role,
    "failure-domain": failureDomain,
    "api-port": String(ports.api),
    "peer-port": String(ports.peer),
    "agent-port": String(ports.agent),
    "ip-families": familiesIn(settings.serviceCidr).join(),
    "cluster-cidr": withoutHostBits(settings.clusterCidr),
    "service-cidr": withoutHostBits(settings.serviceCidr),
    cni: settings.cni ?? "trivet",
    "service-proxy": settings.serviceProxy ?? "trivet",
    wireguard: String(settings.wireguard ?? false),
  };
}

const address = groupOf("address", (address, { dataDir, identity }) => {
  if (address === undefined || identity === undefined) return {};
  return {
    actual: singleItem(identity.address),
    rejection:
      familyOf(address) !== familyOf(identity.address)
        ? `the nodes of this cluster communicate over ${familyOf(identity.address)}`
        : hostAddresses().includes(address)
          ? undefined
          : `this host does not have ${address}; behind NAT, run "trivet restart --address ${address}" first`,
    write: () => writeIdentity(dataDir, { ...requireNode(dataDir), address, addressGiven: true }),
  };
});

const etcdApi = groupOf("etcd-api", (port, { dataDir, identity }) => ({
  facts: singleItem(port === false ? "off" : port),
  actual: identity && singleItem(identity.settings.etcdApiPort ?? (port === false ? "off" : undefined)),
  verify: () => checkEtcdApiPort(port, identity),
  write: () => saveEtcdApiPort(dataDir, requireNode(dataDir), port ?? false),
}));

/** Endpoints and certificates may change, but they must still refer to the etcd that has the cluster's data. */
const datastore: SettingsGroup = {
  name: "datastore",
  keys: datastoreKeys,
  prepare(values, { dataDir, identity }) {
    const desired = declaredDatastore(values);
    if (desired === undefined || identity === undefined)
      return { facts: datastoreItems(desired), actual: [] };
    const existing = identity.settings.datastore;
    const isSame =
      existing?.prefix === desired.prefix &&
      existing.endpoints.some((each) => desired.endpoints.includes(each));
    return {
      facts: datastoreItems(desired),
      actual: datastoreItems(existing),
      rejection:
        isSame || canCorrectDatastore(identity)
          ? undefined
          : "an existing cluster cannot switch to another datastore",
      write: () => saveDatastore(dataDir, requireNode(dataDir), desired),
    };
  },
};

/**
 * An existing member ignores `join`. On a node that created its cluster, a new `join` is rejected, because the user
 * expects the node to move to another cluster.
 */
const join = groupOf("join", (join = [], { identity }) => {
  const facts = singleItem(join.join(", ") || undefined);
  const hosts = join.map((endpoint) => splitHostPort(endpoint).host);
  const isOtherCluster =
    identity?.initial !== undefined &&
    hosts.length > 0 &&
    !hosts.some((host) => host === identity.address || host === identity.name);
  if (!isOtherCluster) return { facts, actual: facts };
  const hint = `run "trivet reset --yes --keep-volumes" to join another cluster, or also list ${identity.address} if these hosts are in the same cluster`;
  return { facts, rejection: `this node created its own cluster: ${hint}` };
});

/** An existing node ignores `founders`. */
const founders = groupOf("founders", () => ({ facts: [] }));

const immutableGroups = settingKeys
  .filter((key) => settings[key].takesEffect === "at creation" && key !== "join" && key !== "founders")
  .map((key) =>
    groupOf(key, (value, { identity }) => {
      const facts = singleItem([value].flat().map(String).join());
      if (identity === undefined) return { facts };
      const [owner, current] = [settings[key].scope, immutableValues(identity)[key]];
      const rejection = `this ${owner} was created with ${current || "none"}, and a different value requires a new ${owner}`;
      return { facts, actual: singleItem(current), rejection };
    }),
  );

export const identityGroups = [...immutableGroups, join, founders, address, etcdApi, datastore];

function datastoreItems(settings: DatastoreSettings | undefined): SettingItem[] {
  return settings ? [{ id: "", text: settings.endpoints.join(", "), digest: digestOf(settings) }] : [];
}

/** `up` compares ranges before the node has started, and node.json may spell them with host bits. */
function withoutHostBits(ranges: string): string {
  return ranges.replaceAll(/[^,]+/g, (range) => formatCidr(parseCidr(range)!));
}
