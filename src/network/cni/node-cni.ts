/** Prepares the CNI directories of a node's layout before containerd starts, and keeps them ready for each pod. */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import type { HostLayout } from "#cluster/state/host-layout.ts";
import type { NodePaths } from "#cluster/state/paths.ts";
import type { PodSpec } from "#kube/kinds/types/core-v1.d.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { ownFileNames } from "./cni-config.ts";
import type { CniSettings } from "./cni-config.ts";
import { ConfigDirectory } from "./config-directory.ts";
import { specVersion } from "./spec-version.ts";
import {
  claimStandardDirectories,
  findOtherOwner,
  holdsStandardDirectories,
  releaseStandardDirectories,
} from "./standard-directories.ts";
import { standardCniDirectories, StandardPlugins } from "./standard-plugins.ts";
import type { StandardPluginsOptions } from "./standard-plugins.ts";

export interface NodeCniOptions extends Pick<StandardPluginsOptions, "directories" | "sourceDirectories"> {
  paths: NodePaths;
  layout: HostLayout;
  /** An external network always uses the standard directories, and writes its own configuration. */
  isExternal: boolean;
  /** Returns the PID of another distribution's kubelet. */
  findOtherKubelet: () => number | undefined;
  clock: Clock;
  logger: Logger;
}

export interface NodeCni {
  /** Writes the configuration of the built-in network. */
  configure: (settings: CniSettings) => Promise<void>;
  isConfigured(): boolean;
  hasOtherPlugins(): boolean;
  /** Rejects if the pod must wait. */
  prepareSandbox(spec?: Pick<PodSpec, "hostNetwork" | "volumes">): Promise<void>;
  /** Call this before the pods are stopped for a shutdown. Idempotent. */
  close(): Promise<void>;
}

export async function prepareCni(options: NodeCniOptions): Promise<NodeCni> {
  const { paths, isExternal, logger } = options;
  const plugins = new StandardPlugins({
    ...options,
    recordPath: paths.lentPlugins,
    replacesOutdated: !isExternal,
  });
  if (isExternal && !existsSync(paths.lentPlugins)) await plugins.sync();
  if (!isExternal) await applyLayout(options, plugins);
  const config = isExternal ? undefined : openConfigDirectory(options);

  async function updatePlugins(): Promise<void> {
    // The previous copies still work, for example on a full disk.
    if (existsSync(paths.lentPlugins))
      await plugins
        .sync()
        .catch((error: unknown) => logger.warn("failed to update the CNI plugins", { error: String(error) }));
  }
  await updatePlugins();
  try {
    // The kubelet tears down the sandboxes of the previous boot before the network has started.
    config?.repair();
  } catch (error) {
    logger.warn("failed to repair the CNI configuration; will retry", { error: String(error) });
  }
  return {
    configure: async (settings) => config?.apply(settings, await specVersion()),
    isConfigured: () => config?.isInEffect ?? true,
    hasOtherPlugins: () => config === undefined || config.addedPlugins.length > 0,
    async prepareSandbox(spec) {
      await updatePlugins();
      if (spec) config?.requireReadyFor(spec);
      else config?.repair();
    },
    close: async () => config?.close(),
  };
}

async function applyLayout(options: NodeCniOptions, plugins: StandardPlugins): Promise<void> {
  const { paths, layout, directories = standardCniDirectories, logger } = options;
  if (holdsStandardDirectories(paths, directories)) {
    await claimStandardDirectories(paths, logger, directories);
    // The installers of added plugins would not follow the network to its private directory.
    if (layout === "standard" || openConfigDirectory(options).addedPlugins.length > 0) return;
  } else if (layout === "standard") {
    const blocker =
      findOtherOwner(paths, options.findOtherKubelet, directories) ??
      (await plugins.sync().then(() => undefined, errorMessage));
    if (blocker === undefined) return claimStandardDirectories(paths, logger, directories);
    logger.warn("failed to use the standard CNI directories", { error: blocker });
  }
  const text = readIfExists(join(paths.cniConf, ownFileNames.standard));
  await releaseStandardDirectories(paths, directories);
  // Without a configuration, the node would be NotReady until the network has started.
  if (text !== undefined) writeFileAtomicSync(join(paths.cniConf, ownFileNames.private), text);
}

function openConfigDirectory({
  paths,
  directories = standardCniDirectories,
  clock,
  logger,
}: NodeCniOptions): ConfigDirectory {
  const isHeld = holdsStandardDirectories(paths, directories);
  return new ConfigDirectory({
    directory: isHeld ? directories.cniConfDir : paths.cniConf,
    layout: isHeld ? "standard" : "private",
    recordPath: join(dirname(paths.cniConf), "added-plugins"),
    clock,
    logger,
  });
}
