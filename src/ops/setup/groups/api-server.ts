/**
 * Defines how `trivet up` applies the API server's flags. The node reads the flags at startup, and then watches the
 * files that they refer to. In each group, `facts` is the desired state, which is compared with the last applied one.
 */
import { readConfigFile } from "#kube/config-file/input-file.ts";
import { defaultSettings } from "#cluster/state/defaults.ts";
import { tokenIssuer } from "#cluster/state/identity.ts";
import type { ApiServerFlags } from "#cluster/state/node-settings.ts";
import { updateNodeSettings, readNodeSettings } from "#cluster/state/node-settings.ts";
import { apiServerSettings } from "#cluster/state/settings/api-server.ts";
import { singleItem } from "#ops/config/changes.ts";
import type { SettingsGroup } from "../group.ts";

type Flag = keyof ApiServerFlags;

/** Each function throws the error that the node would report for the file at startup. */
const checkers: { [Key in Flag]?: (path: string) => Promise<unknown> } = {
  async "authentication-config"(path) {
    const { parseAuthenticationConfig } = await import("#apiserver/auth/sign-on/authentication-config.ts");
    parseAuthenticationConfig(readConfigFile(path), tokenIssuer(defaultSettings));
  },
  async "authorization-config"(path) {
    const { parseAuthorizationConfig } = await import("#apiserver/auth/sign-on/authorization-config.ts");
    parseAuthorizationConfig(readConfigFile(path));
  },
  async "encryption-provider-config"(path) {
    const { parseEncryptionConfig } = await import("#apiserver/encryption/configured/encryption-config.ts");
    parseEncryptionConfig(readConfigFile(path));
  },
  "encryption-key-file": async (path) =>
    (await import("#apiserver/encryption/own/key-files.ts")).readKeyFile(path),
  "authentication-token-webhook-config-file": checkKubeconfig,
  async "audit-policy-file"(path) {
    (await import("#apiserver/audit/policy-file.ts")).parsePolicy(readConfigFile(path));
  },
  async "audit-log-path"(path) {
    (await import("#apiserver/audit/audit.ts")).checkLogPath(path);
  },
  "audit-webhook-config-file": checkKubeconfig,
};

export const apiServerGroups = (Object.keys(apiServerSettings) as Flag[]).map((key): SettingsGroup => ({
  name: key,
  keys: [key],
  roles: ["control-plane"],
  prepare: ({ [key]: value }, { dataDir }) => ({
    facts: singleItem(value?.toString()),
    needsRestart: true,
    checkFiles: () => checkApiServerFiles({ [key]: value }),
    verify: async () => (await import("../verify-encryption.ts")).verifySetting(dataDir, key, value),
    write: () =>
      updateNodeSettings(dataDir, { apiServer: { ...readNodeSettings(dataDir).apiServer, [key]: value } }),
  }),
}));

/** Call this before stopping a node, which would fail to restart with an invalid file. */
export async function checkApiServerFiles(flags: ApiServerFlags): Promise<void> {
  for (const [key, value] of Object.entries(flags))
    if (typeof value === "string") await checkers[key as Flag]?.(value);
}

async function checkKubeconfig(path: string): Promise<void> {
  (await import("#apiserver/webhook/webhook-kubeconfig.ts")).readWebhookAccess(path);
}
