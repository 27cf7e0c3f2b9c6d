/**
 * Defines how `trivet up` applies cluster-wide settings. Other commands can change these settings too, and the last
 * change wins. In each group, `facts` is the desired state, which is compared with the last applied one.
 */
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { writeSetting } from "#kube/client/cluster-settings.ts";
import type { SharedTokenChange } from "#cluster/membership/shared-token.ts";
import { sharedTokenRoles, toStoredToken } from "#cluster/membership/shared-token.ts";
import { toggleAddons } from "#ops/admin-client/addons.ts";
import { singleItem } from "#ops/config/changes.ts";
import { readToken } from "#ops/config/input-files.ts";
import { settings } from "#ops/config/settings.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import { callManagement } from "#ops/admin-client/management-client.ts";
import { groupOf, type SettingsGroup } from "../group.ts";

/**
 * Both tokens are written together. A joining host that finds other tokens but not its own assumes that it has reached
 * the wrong cluster.
 */
const tokens: SettingsGroup = {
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

const voters = groupOf("voters", (voters = settings.voters.default, { dataDir, identity }) =>
  // An external etcd manages its own voters.
  identity === undefined || identity.settings.datastore !== undefined
    ? {}
    : { isAtomic: true, send: () => callManagement(dataDir, "POST", "voters", { voters }) },
);

const podFailover = groupOf("pod-failover", (time, { dataDir, identity }) => {
  const send = () =>
    withAdminClient(dataDir, (client) => writeSetting(client, clusterSettings.podFailover, time));
  return {
    facts: singleItem(typeof time === "number" ? `${time}s` : time),
    isAtomic: true,
    send: identity && send,
  };
});

const addons = groupOf("addons", (addons = {}, { context, dataDir }) => ({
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
}));

export const clusterGroups = [tokens, voters, podFailover, addons];
