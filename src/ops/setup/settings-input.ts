/** Selects the configuration file, and reads a command's settings from it, the environment and the flags. */
import { lstatSync } from "node:fs";
import { hostname } from "node:os";
import { resolve } from "node:path";
import { canonicalPath, defaultDataDir } from "#lib/host/paths.ts";
import type { NewNode } from "#cluster/membership/join.ts";
import { readApplied } from "#ops/config/applied-record.ts";
import { readInput } from "#kube/config-file/input-file.ts";
import { defaultPorts } from "#cluster/state/defaults.ts";
import type { Settings } from "#ops/config/settings.ts";
import { defaultConfigPath } from "#ops/config/settings.ts";
import type { SettingsInput, Sources } from "#ops/config/sources.ts";
import { mergeSettings } from "#ops/config/sources.ts";
import { nodeNameOfHost } from "#cluster/state/settings/values.ts";
import { defaultAddresses } from "#ops/service/host-addresses.ts";

/** `flagValues` contains the settings that were passed as flags. */
export function readSettingsInput(
  flags: { dataDir: string; config?: string },
  flagValues: Sources["flags"] = {},
): SettingsInput {
  const path = flags.config ? resolve(flags.config) : defaultFile(flags.dataDir);
  const file = path === undefined ? undefined : { path, text: readInput(path) };
  // A write to a full disk can leave an empty file, which must not disable add-ons and revoke tokens.
  if (file?.text === "" && hasFileSettings(flags.dataDir))
    throw new Error(`${path} is empty: to remove all settings, write {} into the file`);
  return mergeSettings({
    flags: flagValues,
    environment: process.env,
    directory: ".",
    file,
  });
}

/** Describes the node that these settings would create on this host. */
export function newNode(dataDir: string, settings: Settings): NewNode {
  return {
    dataDir,
    name: settings.name ?? nodeNameOfHost(hostname()),
    ...(settings.address === undefined
      ? defaultAddresses()
      : { address: settings.address, addressGiven: true }),
    failureDomain: settings["failure-domain"] ?? "",
    ports: {
      api: settings["api-port"] ?? defaultPorts.api,
      peer: settings["peer-port"] ?? defaultPorts.peer,
      agent: settings["agent-port"] ?? defaultPorts.agent,
    },
    taints: settings.taints ?? [],
  };
}

/**
 * The default file applies only to the default data directory, and only if that node was not set up from another file.
 * Otherwise all its settings would appear to be removed. The other file is not read implicitly either, because its path
 * may now belong to another user.
 */
function defaultFile(dataDir: string): string | undefined {
  if (canonicalPath(dataDir) !== canonicalPath(defaultDataDir)) return undefined;
  if ((readApplied(dataDir).file ?? defaultConfigPath) !== defaultConfigPath) return undefined;
  return lstatSync(defaultConfigPath, { throwIfNoEntry: false }) && defaultConfigPath;
}

function hasFileSettings(dataDir: string): boolean {
  return Object.values(readApplied(dataDir).groups).some(({ inFile }) => Object.keys(inFile).length > 0);
}
