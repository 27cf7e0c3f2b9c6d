/** The control plane's part of the `devices` add-on. `node/host-devices` does the work. */
import type { AddonServer } from "#addons/manager/addon.ts";
import { applyObjects } from "#addons/manager/objects.ts";
import { trivetNodesGroup } from "#kube/contracts/node-identity.ts";
import { hostDevices } from "#kube/kinds/node/host-device.ts";

const rbac = "rbac.authorization.k8s.io";
const metadata = { name: "trivet:devices" };

export const devicesAddon: AddonServer = {
  objects: [
    {
      apiVersion: `${rbac}/v1`,
      kind: "ClusterRole",
      metadata,
      rules: [{ apiGroups: [hostDevices.group], resources: [hostDevices.plural], verbs: ["list", "watch"] }],
    },
    {
      apiVersion: `${rbac}/v1`,
      kind: "ClusterRoleBinding",
      metadata,
      roleRef: { apiGroup: rbac, kind: "ClusterRole", name: metadata.name },
      subjects: [{ apiGroup: rbac, kind: "Group", name: trivetNodesGroup }],
    },
  ],
  // The CRD is not among `objects`, because disabling the add-on would delete it with all HostDevices.
  async start({ client }) {
    await applyObjects(client, [(await import("./crd.ts")).hostDeviceCrd()]);
    return { close: () => Promise.resolve() };
  },
};
