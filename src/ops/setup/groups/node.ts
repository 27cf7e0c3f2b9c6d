/**
 * Defines how `trivet up` applies the node settings that can change after the node's creation. A new node, which has no
 * `identity` yet, reads them from its data directory at first start. In each group, `facts` is the desired state, which
 * is compared with the last applied one.
 */
import * as v from "valibot";
import { errorMessage } from "#lib/base/errors.ts";
import { validate } from "#lib/base/validate.ts";
import { readConfigFile, readInput } from "#kube/config-file/input-file.ts";
import { isExecutableFile } from "#lib/host/paths.ts";
import { taintId, taintText } from "#kube/contracts/node-identity.ts";
import { updateNodeSettings } from "#cluster/state/node-settings.ts";
import type { TaintChange } from "#cluster/state/node-taints.ts";
import { singleItem } from "#ops/config/changes.ts";
import { digestOf } from "#ops/config/input-files.ts";
import { k3sRegistryHosts } from "#ops/config/k3s-registries.ts";
import { registryHosts, requireNoForeignFiles, writeRegistryHosts } from "#ops/config/registry-hosts.ts";
import { familiesIn, familyOf } from "#kube/kinds/ip-families.ts";
import { nodeTaintSchema } from "#cluster/state/node-taints.ts";
import { callManagement, callManagementOver } from "#ops/admin-client/management-client.ts";
import { apiAccessOf, withClient } from "#ops/admin-client/node-access.ts";
import type { SettingsGroup } from "../group.ts";

const nodes = { group: "", version: "v1", plural: "nodes" };
const taintsResponse = v.object({
  kept: v.array(nodeTaintSchema),
});
const kubeletRoles = ["control-plane", "worker"] as const;

const labels: SettingsGroup = {
  name: "labels",
  keys: ["labels"],
  roles: kubeletRoles,
  prepare: ({ labels = {} }, { dataDir, identity }) => ({
    facts: Object.entries(labels).map(([id, value]) => ({ id, text: `${id}=${value}` })),
    write: () => updateNodeSettings(dataDir, { labels }),
    send:
      identity &&
      (({ set, removed }) => {
        const changed = [...set.map(({ id }) => [id, labels[id]]), ...removed.map(({ id }) => [id, null])];
        const patch = { metadata: { labels: Object.fromEntries(changed) } };
        return withClient(dataDir, identity, (client) =>
          client.patch(nodes, undefined, identity.name, "merge", patch),
        );
      }),
  }),
};

const taints: SettingsGroup = {
  name: "taints",
  keys: ["taints"],
  roles: kubeletRoles,
  prepare: ({ taints = [] }, { dataDir, identity, warn }) => ({
    facts: taints.map((taint) => ({ id: taintId(taint), text: taintText(taint) })),
    write: () => updateNodeSettings(dataDir, { taints }),
    send:
      identity &&
      (async ({ set, removed }) => {
        const change: TaintChange = {
          node: identity.name,
          set: taints.filter((taint) => set.some(({ id }) => id === taintId(taint))),
          remove: removed.map(({ id }) => id),
        };
        const access = apiAccessOf(dataDir, identity);
        const response = await callManagementOver(access, "POST", "taints", change);
        const { kept } = validate(taintsResponse, response, "the response to taints");
        for (const taint of kept)
          warn(
            `taint ${taintText(taint)} is kept because an administrator set it: change it with "kubectl taint"`,
          );
      }),
  }),
};

const certificateNames: SettingsGroup = {
  name: "tls-sans",
  keys: ["tls-sans"],
  roles: ["control-plane"],
  prepare: ({ "tls-sans": tlsSans = [] }, { dataDir, identity }) => ({
    facts: [...new Set(tlsSans)].map((id) => ({ id, text: id })),
    write: () => updateNodeSettings(dataDir, { tlsSans }),
    send: identity && (() => callManagement(dataDir, "POST", "certificates/renew")),
  }),
};

const registries: SettingsGroup = {
  name: "registries",
  keys: ["registries", "registries-file"],
  roles: kubeletRoles,
  prepare({ registries = {}, "registries-file": path }, { dataDir, warn }) {
    const fromFile = path === undefined ? [] : k3sRegistryHosts({ path, text: readInput(path) }, warn);
    const hosts = [
      ...registryHosts(registries, warn),
      ...fromFile.filter(({ host }) => !Object.hasOwn(registries, host)),
    ];
    requireNoForeignFiles(dataDir, hosts);
    return {
      facts: hosts.map((each) => {
        const mirrors = registries[each.host]?.mirrors?.join(", ");
        return {
          id: each.host,
          text: each.host + (mirrors ? ` via ${mirrors}` : ""),
          digest: digestOf(each),
        };
      }),
      write() {
        updateNodeSettings(dataDir, {
          registryLogins: Object.fromEntries(hosts.map(({ host, logins }) => [host, logins])),
        });
        writeRegistryHosts(dataDir, hosts);
      },
    };
  },
};

const runtimes: SettingsGroup = {
  name: "runtimes",
  keys: ["runtimes"],
  roles: kubeletRoles,
  prepare({ runtimes = {} }, { dataDir, warn }) {
    for (const [handler, { program }] of Object.entries(runtimes))
      if (program !== undefined && !isExecutableFile(program))
        warn(
          `runtime ${handler}: ${program} is not an executable file; pods that use this runtime wait until it is installed`,
        );
    return {
      facts: Object.entries(runtimes).map(([id, each]) => ({
        id,
        text: `${id}=${each.program ?? each.type ?? "runc"}`,
        digest: digestOf(each),
      })),
      needsRestart: true,
      write: () => updateNodeSettings(dataDir, { runtimes }),
    };
  },
};

const kubeletConfig: SettingsGroup = {
  name: "kubelet-config",
  keys: ["kubelet-config"],
  roles: kubeletRoles,
  prepare: ({ "kubelet-config": path }, { dataDir, warn }) => ({
    facts: singleItem(path),
    needsRestart: true,
    async checkFiles() {
      if (path === undefined) return;
      const { parseKubeletConfiguration } = await import("#node/config/kubelet-configuration.ts");
      const { settings, warning } = parseKubeletConfiguration(readConfigFile(path));
      const { validateReservationsOnHost } = await import("#node/kubelet/check-reservations.ts");
      try {
        await validateReservationsOnHost(settings);
      } catch (cause) {
        throw new Error(`${path}: ${errorMessage(cause)}`, { cause });
      }
      if (warning !== undefined) warn(warning);
    },
    write: () => updateNodeSettings(dataDir, { kubeletConfig: path }),
  }),
};

const secondAddress: SettingsGroup = {
  name: "second-address",
  keys: ["second-address"],
  roles: kubeletRoles,
  prepare({ "second-address": address }, { dataDir, identity }) {
    const family = identity && familiesIn(identity.settings.serviceCidr)[1];
    const isValid = address === undefined || identity === undefined || familyOf(address) === family;
    return {
      facts: singleItem(address),
      needsRestart: true,
      rejection: isValid
        ? undefined
        : family
          ? `the cluster's second family is ${family}`
          : "the cluster has only one IP family",
      write: () => updateNodeSettings(dataDir, { secondAddress: address }),
    };
  },
};

const localhostNodePorts: SettingsGroup = {
  name: "localhost-node-ports",
  keys: ["localhost-node-ports"],
  roles: kubeletRoles,
  prepare: ({ "localhost-node-ports": isOn }, { dataDir }) => ({
    facts: singleItem(isOn ? "on" : undefined),
    needsRestart: true,
    write: () => updateNodeSettings(dataDir, { localhostNodePorts: isOn }),
  }),
};

export const nodeGroups = [
  secondAddress,
  localhostNodePorts,
  labels,
  taints,
  certificateNames,
  registries,
  runtimes,
  kubeletConfig,
];
