/** Prepares the host for the node's containerd, starts it, and prepares its images. */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import type { Containerd } from "#node/kubelet/containerd/supervisor.ts";
import { startContainerd } from "#node/kubelet/containerd/supervisor.ts";
import { shareMounts } from "#node/volumes/mounts.ts";
import { standardNriSocket } from "#node/kubelet/containerd/config.ts";
import { chooseSnapshotter } from "#node/kubelet/containerd/snapshotter.ts";
import { ensurePauseImage, pauseImageName } from "#node/kubelet/images/images.ts";
import { discardLostContent } from "#node/kubelet/images/lost-content.ts";
import type { Logger } from "#lib/base/ports.ts";
import { environmentFile, readEnvironmentFile } from "#lib/host/environment-file.ts";
import { readHostLayout } from "#cluster/state/host-layout.ts";
import { ReleaseStore } from "#release/release-store.ts";
import { StandardContainerdPaths } from "./containerd-paths.ts";
import { addCrictlConfig, removeCrictlConfig } from "./crictl-config.ts";
import { inContainerdScope } from "./systemd-units.ts";
import { readNodeSettings } from "#cluster/state/node-settings.ts";
import { removeTornFiles } from "#network/cni/cni-state.ts";
import { standardCniDirectories } from "#network/cni/standard-plugins.ts";
import type { NodePaths } from "#cluster/state/paths.ts";

export async function startContainerRuntime(paths: NodePaths, logger: Logger): Promise<Containerd> {
  await shareMounts().catch((error: unknown) =>
    logger.warn("failed to make / a shared mount; pods with mountPropagation will not start", {
      error: String(error),
    }),
  );
  await removeTornFiles(paths.cniData).then(
    (files) => files.length > 0 && logger.info("removed CNI state that a power cut left empty", { files }),
    (error: unknown) => logger.warn("failed to check the CNI state", { error: String(error) }),
  );
  for (const error of readEnvironmentFile().errors) logger.warn("ignoring an invalid variable", { error });
  await chooseSnapshotter(paths.containerd, logger);
  const unit = process.env["TRIVET_UNIT"];
  return startContainerd({
    dir: paths.containerd,
    socket: paths.containerdSocket,
    sandboxImage: pauseImageName,
    ...(existsSync(paths.lentPlugins)
      ? { ...standardCniDirectories, sharesNetworkNamespaces: true }
      : { cniConfDir: paths.cniConf }),
    runtimes: readNodeSettings(paths.dataDir).runtimes,
    environmentFile,
    nriSocket: standardNriSocket,
    rollbackTree: new ReleaseStore(paths.dataDir).pathOf("previous"),
    ...(readHostLayout(paths.dataDir) === "standard" && {
      dropInDir: "/etc/containerd/conf.d",
      sandboxStateDir: new StandardContainerdPaths(paths).sandboxStateDir,
    }),
    ...(unit === undefined ? {} : { wrapper: () => inContainerdScope(unit, randomBytes(4).toString("hex")) }),
    logger,
  });
}

/** Takes or gives up containerd's standard paths, according to the layout. The node also works without them. */
export async function applyContainerdLayout(
  containerd: Containerd,
  paths: NodePaths,
  logger: Logger,
): Promise<{ close(): Promise<void> }> {
  const standard = new StandardContainerdPaths(paths);
  const warn = (error: unknown) =>
    logger.warn("failed to apply the host layout to containerd", { error: String(error) });
  try {
    if (readHostLayout(paths.dataDir) === "standard") {
      await addCrictlConfig(containerd.socket).catch(warn);
      // Installers restart containerd.service after they write a drop-in.
      await standard.claim(logger, () => void containerd.restartIfOutdated().catch(warn));
    } else {
      await standard.unmount();
      removeCrictlConfig(containerd.socket);
    }
  } catch (error) {
    warn(error);
    await standard.close().catch(warn);
  }
  return standard;
}

/** Must finish before any pod starts. */
export async function prepareImages(containerd: Containerd, logger: Logger): Promise<void> {
  await containerd
    .withRestarts(() => discardLostContent(containerd.socket, logger))
    .catch((error: unknown) =>
      logger.warn("failed to check for lost image layers", { error: String(error) }),
    );
  await containerd.withRestarts(() => ensurePauseImage(containerd.socket, logger));
}
