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
import { requireRootOnlyIfCreated } from "#lib/host/root-only.ts";
import { taintId, taintText } from "#kube/contracts/node-identity.ts";
import { readHostLayout, writeHostLayout } from "#cluster/state/host-layout.ts";
import { updateNodeSettings } from "#cluster/state/node-settings.ts";
import type { TaintChange } from "#cluster/state/node-taints.ts";
import { singleItem } from "#ops/config/changes.ts";
import { digestOf } from "#ops/config/input-files.ts";
import { k3sRegistryHosts } from "#ops/config/k3s-registries.ts";
import { registryHosts, requireNoForeignFiles, writeRegistryHosts } from "#ops/config/registry-hosts.ts";
import { familiesIn, familyOf } from "#kube/kinds/ip-families.ts";
import { nodes } from "#kube/kinds/resources.ts";
import { nodeTaintSchema } from "#cluster/state/node-taints.ts";
import { callManagement, callManagementOver } from "#ops/admin-client/management-client.ts";
import { apiAccessOf, withClient } from "#ops/admin-client/node-access.ts";
import { groupOf, type SettingsGroup } from "../group.ts";

const taintsResponse = v.object({
  kept: v.array(nodeTaintSchema),
});

const labels = groupOf("labels", (labels = {}, { dataDir, identity }) => ({
  facts: Object.entries(labels).map(([id, value]) => ({ id, text: `${id}=${value}` })),
  send:
    identity &&
    (({ set, removed }) => {
      const changed = [...set.map(({ id }) => [id, labels[id]]), ...removed.map(({ id }) => [id, null])];
      const patch = { metadata: { labels: Object.fromEntries(changed) } };
      return withClient(dataDir, identity, (client) =>
        client.patch(nodes, undefined, identity.name, "merge", patch),
      );
    }),
}));

const taints = groupOf("taints", (taints = [], { dataDir, identity, warn }) => ({
  facts: taints.map((taint) => ({ id: taintId(taint), text: taintText(taint) })),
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
}));

const certificateNames = groupOf("tls-sans", (tlsSans = [], { dataDir, identity }) => ({
  facts: [...new Set(tlsSans)].map((id) => ({ id, text: id })),
  send: identity && (() => callManagement(dataDir, "POST", "certificates/renew")),
}));

const registries: SettingsGroup = {
  name: "registries",
  keys: ["registries", "registries-file"],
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

const runtimes = groupOf("runtimes", (runtimes = {}, { warn }) => {
  for (const [handler, { program }] of Object.entries(runtimes))
    if (program !== undefined && !isExecutableFile(program))
      warn(
        `runtime ${handler}: ${program} is not an executable file; pods that use this runtime wait until it is installed`,
      );
  return {
    async checkFiles() {
      for (const { program } of Object.values(runtimes))
        if (program !== undefined) requireRootOnlyIfCreated(program);
    },
    facts: Object.entries(runtimes).map(([id, each]) => ({
      id,
      text: `${id}=${each.program ?? each.type ?? "runc"}`,
      digest: digestOf(each),
    })),
  };
});

const kubeletConfig = groupOf("kubelet-config", (path, { warn }) => ({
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
}));

const folders = (["image-dir", "manifest-dir"] as const).map((key) =>
  groupOf(key, (path) => ({
    async checkFiles() {
      if (path !== undefined) requireRootOnlyIfCreated(path);
    },
  })),
);

const secondAddress = groupOf("second-address", (address, { identity }) => {
  const family = identity && familiesIn(identity.settings.serviceCidr)[1];
  const isValid = address === undefined || identity === undefined || familyOf(address) === family;
  return {
    rejection: isValid
      ? undefined
      : family
        ? `the cluster's second family is ${family}`
        : "the cluster has only one IP family",
  };
});

const localhostServices = (["localhost-node-ports", "localhost-registry-push"] as const).map((key) =>
  groupOf(key, (isOn) => ({ facts: singleItem(isOn ? "on" : undefined) })),
);

const hostLayout = groupOf("host-layout", (layout, { dataDir, identity }) => ({
  actual: identity && singleItem(readHostLayout(dataDir)),
  write: () => layout && writeHostLayout(dataDir, layout),
}));

export const nodeGroups = [
  hostLayout,
  secondAddress,
  ...localhostServices,
  labels,
  taints,
  certificateNames,
  registries,
  runtimes,
  kubeletConfig,
  ...folders,
];
