/** Builds the image puller of a real node from its settings, pull records and credential providers. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { readSetting } from "#kube/client/cluster-settings.ts";
import type { AgentContext } from "../context.ts";
import { ImagePuller } from "../image-puller.ts";
import type { NodeCredentials, SharedImages } from "../image-puller.ts";
import { VerifiedImages } from "../images/verified-images.ts";
import { PullRecords } from "./pull-records.ts";
import { Lazy } from "#lib/async/on-demand.ts";

export interface PullOptions {
  registryLogins?: NodeCredentials;
  /** Contains CredentialProviderConfig files, and the plugin binaries in `bin`. The directory may be missing. */
  credentialProviderDir?: string;
}

export function createNodePuller(
  context: Pick<AgentContext, "client" | "clock" | "logger" | "paths" | "runtime" | "settings" | "tokens">,
  shared: SharedImages | undefined,
  { registryLogins, credentialProviderDir: directory }: PullOptions,
): ImagePuller {
  const { client, clock, logger, paths, runtime } = context;
  const settings = () => context.settings.current;
  const providers = new Lazy(
    async () => new (await import("./credential-providers.ts")).CredentialProviders(context, directory!),
  );
  return new ImagePuller(new VerifiedImages(runtime, logger), clock, shared, registryLogins, {
    settings,
    records: new PullRecords({
      directory: join(paths.dataDir, "image_manager"),
      settings,
      isEnabledByDefault: () => readSetting(client, clusterSettings.privateImages).catch(() => true),
      imageIds: async () => (await runtime.listImages()).map(({ id }) => id),
    }),
    async provided(image, pod, onProblem) {
      if (directory === undefined || !existsSync(directory)) return [];
      return (await providers.get()).loginsFor(image, pod, onProblem);
    },
  });
}
