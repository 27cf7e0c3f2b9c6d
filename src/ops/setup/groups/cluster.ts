/**
 * Defines how `trivet up` applies cluster-wide settings. Other commands can change these settings too, and the last
 * change wins. In each group, `facts` is the desired state, which is compared with the last applied one.
 */
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { parseValue } from "#kube/contracts/config-key.ts";
import { podFailoverSeconds } from "#kube/contracts/pod-failover.ts";
import { writeSetting } from "#kube/client/cluster-settings.ts";
import type { SharedTokenChange } from "#cluster/membership/shared-token.ts";
import { sharedTokenRoles, toStoredToken } from "#cluster/membership/shared-token.ts";
import { toggleAddons } from "#ops/admin-client/addons.ts";
import { singleItem } from "#ops/config/changes.ts";
import { readToken } from "#ops/config/input-files.ts";
import { defaultVoters } from "#ops/config/settings.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import { callManagement } from "#ops/admin-client/management-client.ts";
import type { SettingsGroup } from "../group.ts";
import { unchanged } from "../group.ts";

export const clusterWide = { roles: ["control-plane"], isClusterWide: true } as const;

/**
 * Both tokens are written together. A joining host that finds other tokens but not its own assumes that it has reached
 * the wrong cluster.
 */
const tokens: SettingsGroup = {
  ...clusterWide,
  name: "tokens",
  keys: ["token-file", "worker-token-file"],
  prepare(values, { dataDir, warn }) {
    const files = { "control-plane": values["token-file"], worker: values["worker-token-file"] };
    const all = sharedTokenRoles.flatMap((role) =>
      files[role] ? [{ role, ...readToken(files[role], warn) }] : [],
    );
    if (new Set(all.map(({ id }) => id)).size < all.length)
      throw new Error(
        "worker-token-file contains the same token as token-file, which would let any worker join as a control-plane node",
      );
    return {
      facts: all.map(({ role, id }) => ({ id, text: `${role} token ${id}` })),
      send({ set, removed }) {
        const changed = all.filter((token) => set.some(({ id }) => id === token.id));
        const change: SharedTokenChange = {
          set: Object.fromEntries(changed.map((token) => [token.role, toStoredToken(token)])),
          // Also revoke the tokens being set, because a token may have had the other role.
          revoke: [...removed, ...set].map(({ id }) => id),
        };
        return callManagement(dataDir, "POST", "shared-tokens", change);
      },
    };
  },
};

const voters: SettingsGroup = {
  ...clusterWide,
  name: "voters",
  keys: ["voters"],
  prepare: ({ voters }, { dataDir, identity }) =>
    // An external etcd manages its own voters.
    identity === undefined || identity.settings.datastore !== undefined
      ? { facts: singleItem(voters) }
      : {
          facts: singleItem(voters),
          isAtomic: true,
          send: () => callManagement(dataDir, "POST", "voters", { voters: voters ?? defaultVoters }),
        },
};

const podFailover: SettingsGroup = {
  ...clusterWide,
  name: "pod-failover",
  keys: ["pod-failover"],
  prepare({ "pod-failover": time }, { dataDir, identity }) {
    const seconds = time === "off" ? undefined : (time ?? podFailoverSeconds.newClusterDefault);
    return {
      facts: singleItem(typeof time === "number" ? `${time}s` : time),
      isAtomic: true,
      send:
        identity &&
        (() =>
          withAdminClient(dataDir, (client) => writeSetting(client, clusterSettings.podFailover, seconds))),
    };
  },
};

/** Remains in effect when removed from the file, because a shorter default would delete history. */
const undoHistory: SettingsGroup = {
  ...clusterWide,
  name: "undo-history",
  keys: ["undo-history"],
  check({ "undo-history": time }) {
    if (time !== undefined) parseValue(clusterSettings.undoHistory, time);
  },
  prepare({ "undo-history": time }, { dataDir }) {
    if (time === undefined) return unchanged;
    const send = () =>
      withAdminClient(dataDir, (client) => writeSetting(client, clusterSettings.undoHistory, time));
    return { facts: singleItem(time), isAtomic: true, send };
  },
};

/** Remains in effect when removed from the file, like `undoHistory`. */
const volumeTrash: SettingsGroup = {
  ...clusterWide,
  name: "volume-trash",
  keys: ["volume-trash"],
  check({ "volume-trash": time }) {
    if (time !== undefined) parseValue(clusterSettings.volumeTrash, time);
  },
  prepare({ "volume-trash": time }, { dataDir }) {
    if (time === undefined) return unchanged;
    const send = () =>
      withAdminClient(dataDir, (client) => writeSetting(client, clusterSettings.volumeTrash, time));
    return { facts: singleItem(time), isAtomic: true, send };
  },
};

/**
 * Remains in effect when removed from the file, because the default depends on the release that created the cluster.
 */
function toggleGroup(
  key: "audit-log" | "priority-and-fairness",
  setting: typeof clusterSettings.auditLog,
): SettingsGroup {
  return {
    ...clusterWide,
    name: key,
    keys: [key],
    prepare({ [key]: isOn }, { dataDir }) {
      if (isOn === undefined) return unchanged;
      const state = isOn ? "on" : "off";
      const send = () => withAdminClient(dataDir, (client) => writeSetting(client, setting, isOn));
      return { facts: singleItem(state), isAtomic: true, send };
    },
  };
}

const addons: SettingsGroup = {
  ...clusterWide,
  name: "addons",
  keys: ["addons"],
  prepare: ({ addons = {} }, { context, dataDir }) => ({
    facts: Object.entries(addons).map(([id, isOn]) => ({ id, text: isOn ? id : `${id}=false` })),
    async send({ set, removed }) {
      const names = [...set, ...removed.filter(({ text }) => !text.endsWith("=false"))].map(({ id }) => id);
      const request = {
        enable: names.filter((name) => addons[name]),
        disable: names.filter((name) => !addons[name]),
      };
      for (const failure of (await toggleAddons(dataDir, request)).failures)
        context.progress.line(`  ${failure}`);
    },
  }),
};

export const clusterGroups = [
  tokens,
  voters,
  podFailover,
  undoHistory,
  volumeTrash,
  toggleGroup("audit-log", clusterSettings.auditLog),
  toggleGroup("priority-and-fairness", clusterSettings.priorityAndFairness),
  addons,
];
