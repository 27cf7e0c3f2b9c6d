/**
 * Pulls container images according to their pull policy, with upstream's back-off and events. If an image was imported
 * into the cluster, waits for it to be copied from another node, and falls back to it when the registry fails.
 */
import { defaultSettings } from "#node/config/settings.ts";
import type { Clock } from "#lib/base/ports.ts";
import type { ImportedImage } from "#kube/contracts/shared-images.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { isUnavailable } from "./cri/runtime-client.ts";
import type { RuntimeClient } from "./cri/runtime-client.ts";
import type { ImageAuth, RuntimeImage, SandboxConfig } from "./cri/messages.ts";
import { backoffLeftMs, goDuration, nextBackoff } from "./plan/backoff.ts";
import type { BackoffEntry } from "./plan/backoff.ts";
import { fullImageName, isValidImageName, pullPolicy } from "./plan/image-policy.ts";
import { nodeProof, secretLogins } from "./pulls/logins.ts";
import type { Login } from "./pulls/logins.ts";
import { Transfers } from "./pulls/transfers.ts";
import type { ImageSource, TransferOptions } from "./pulls/transfers.ts";
import type { Pod, Secret } from "./types.ts";
import { unlessAborted } from "#lib/async/unless-aborted.ts";

/** The image is unavailable. `reason` becomes the container's waiting reason. */
export class ImageError extends Error {
  override name = "ImageError";
  readonly reason:
    | "ErrImagePull"
    | "ImagePullBackOff"
    | "ErrImageNeverPull"
    | "InvalidImageName"
    | "ImageInspectError";
  /** How long to wait before retrying. */
  readonly retryAfterMs: number;

  constructor(reason: ImageError["reason"], message: string, retryAfterMs: number) {
    super(message);
    this.reason = reason;
    this.retryAfterMs = retryAfterMs;
  }
}

export type ContainerEvent = (type: "Normal" | "Warning", reason: string, message: string) => void;

export interface ImageRequest {
  pod: Pod;
  /** The container, or the equivalent fields of an image volume. */
  container: { image?: string | undefined; imagePullPolicy?: string | undefined };
  sandbox: SandboxConfig | undefined;
  secret: (name: string) => Secret | undefined;
  event: ContainerEvent;
  signal: AbortSignal;
}

/** The images imported into the cluster. All names are fully qualified. */
export interface SharedImages {
  /**
   * Waits for one attempt to copy the image if it is missing or being updated. Returns false if the image is not an
   * import.
   */
  ensureCopied(name: string, isPresent: boolean, onWait: () => void): Promise<boolean>;
  /** If a later import has replaced the node's image, returns the reason why that import has not arrived. */
  outdatedReason(name: string): Promise<string | undefined>;
  /**
   * Returns the import with this name if it may be used only after a failed pull. Under the Always policy, this applies
   * to every import. Otherwise it applies to imports from other workers, which must not shadow a registry's image by
   * taking its name first.
   */
  fallbackImport(name: string, always: boolean): Promise<Pick<ImportedImage, "node"> | undefined>;
}

/** Returns the node's credentials for a registry (HOST[:PORT]). They are tried after the pod's credentials. */
export type NodeCredentials = (registry: string) => ImageAuth[];

export interface PullerOptions extends Pick<TransferOptions, "settings" | "records"> {
  /** Returns credentials from the credential provider plugins. */
  provided?(image: string, pod: Pod, onProblem: (message: string) => void): Promise<Login[]>;
}

interface Failure extends BackoffEntry {
  failedAtMs: number;
  message: string;
}

export class ImagePuller {
  #runtime: Pick<RuntimeClient, "imageStatus">;
  #clock: Pick<Clock, "nowMs" | "monotonicMs">;
  #failures = new Map<string, Failure>();
  #transfers: Transfers;
  #options: PullerOptions;
  #shared: SharedImages | undefined;
  #nodeCredentials: NodeCredentials;
  /** Pulls in progress for images that are missing on the node. */
  #pendingPulls = new Set<{ name: string; arrival: AbortController }>();

  constructor(
    runtime: Pick<RuntimeClient, "imageStatus"> & ImageSource,
    clock: Pick<Clock, "nowMs" | "monotonicMs">,
    shared?: SharedImages,
    nodeCredentials: NodeCredentials = () => [],
    options: PullerOptions = { settings: () => defaultSettings },
  ) {
    this.#options = options;
    this.#transfers = new Transfers({ ...options, runtime, clock });
    this.#nodeCredentials = nodeCredentials;
    this.#shared = shared;
    this.#runtime = runtime;
    this.#clock = clock;
  }

  /** Returns the local image, after pulling it if the policy requires. Rejects with ImageError. */
  async ensure(request: ImageRequest): Promise<RuntimeImage> {
    const { container, event } = request;
    const image = container.image ?? "";
    if (!isValidImageName(image)) {
      const message = `Failed to apply default image tag ${JSON.stringify(image)}: couldn't parse image name ${JSON.stringify(image)}: invalid reference format`;
      event("Warning", "InspectFailed", message);
      throw new ImageError("InvalidImageName", message, 60_000);
    }
    const policy = pullPolicy(image, container.imagePullPolicy);
    const name = fullImageName(image);
    const present = await this.#find(request, image, policy === "Always");
    const fallback =
      present && policy !== "Never" && (await this.#shared?.fallbackImport(name, policy === "Always"));
    if (present && policy !== "Always" && !fallback && (await this.#mayUse(request, image, present))) {
      event(
        "Normal",
        "Pulled",
        `Container image ${JSON.stringify(image)} already present on machine and can be accessed by the pod`,
      );
      return present;
    }
    if (policy === "Never") {
      const message = `Container image ${JSON.stringify(image)} is not present with pull policy of Never`;
      event("Warning", "ErrImageNeverPull", message);
      throw new ImageError("ErrImageNeverPull", message, 60_000);
    }
    const pendingPull = { name, arrival: new AbortController() };
    if (!present) this.#pendingPulls.add(pendingPull);
    try {
      await this.#pull(
        { ...request, signal: AbortSignal.any([request.signal, pendingPull.arrival.signal]) },
        image,
      );
    } catch (error) {
      if (pendingPull.arrival.signal.aborted && !request.signal.aborted) return await this.ensure(request);
      if (!fallback || !(error instanceof ImageError)) throw error;
      event(
        "Normal",
        "Pulled",
        `Container image ${JSON.stringify(image)} cannot be pulled: using the one imported on ${fallback.node}`,
      );
      return present;
    } finally {
      this.#pendingPulls.delete(pendingPull);
    }
    const pulled = await this.#inspect(image, event);
    if (!pulled)
      throw new ImageError(
        "ImageInspectError",
        `image ${JSON.stringify(image)} was not found after it was pulled`,
        10_000,
      );
    return pulled;
  }

  /**
   * Reports that an image (by full name) arrived without a pull, so that containers stop waiting for an unresponsive
   * registry.
   */
  notifyImageArrived(name: string): void {
    for (const each of this.#pendingPulls) if (each.name === name) each.arrival.abort();
  }

  /** Clears the pull back-off of a pod. */
  release(uid: string): void {
    for (const key of this.#failures.keys()) if (key.startsWith(`${uid}/`)) this.#failures.delete(key);
  }

  async #find(
    { event, signal }: ImageRequest,
    image: string,
    pullsAlways: boolean,
  ): Promise<RuntimeImage | undefined> {
    // A pull may repair an image that cannot be inspected.
    const present = await (pullsAlways
      ? this.#runtime
          .imageStatus(image)
          .catch((error: unknown) => (isUnavailable(error) ? Promise.reject(error) : undefined))
      : this.#inspect(image, event));
    if (!this.#shared) return present;
    const onWait = () =>
      event("Normal", "Pulling", `Copying image ${JSON.stringify(image)} from another node`);
    const isShared = await unlessAborted(
      this.#shared.ensureCopied(fullImageName(image), present !== undefined, onWait),
      signal,
    );
    if (!isShared) return present;
    const reason = await this.#shared.outdatedReason(fullImageName(image));
    if (reason === undefined) return this.#inspect(image, event);
    if (pullsAlways) return undefined;
    const message = `The latest import of image ${JSON.stringify(image)} has not reached this node: ${reason}`;
    event("Warning", "Failed", message);
    throw new ImageError("ErrImagePull", message, 10_000);
  }

  /** An outage of the runtime is not the image's fault, so it fails the pod's sync instead. */
  async #inspect(image: string, event: ContainerEvent): Promise<RuntimeImage | undefined> {
    try {
      return await this.#runtime.imageStatus(image);
    } catch (error) {
      if (isUnavailable(error)) throw error;
      const message = `Failed to inspect image ${JSON.stringify(image)}: ${errorMessage(error)}`;
      event("Warning", "InspectFailed", message);
      throw new ImageError("ImageInspectError", message, 10_000);
    }
  }

  async #pull(request: ImageRequest, image: string): Promise<void> {
    const { pod, event } = request;
    const key = `${pod.metadata.uid}/${image}`;
    const failure = this.#failures.get(key);
    const remainingMs = failure ? backoffLeftMs(failure, failure.failedAtMs, this.#clock.nowMs()) : 0;
    if (failure && remainingMs > 0) {
      event("Normal", "BackOff", `Back-off pulling image ${JSON.stringify(image)}`);
      const message = `Back-off pulling image ${JSON.stringify(image)}: ErrImagePull: ${failure.message}`;
      throw new ImageError("ImagePullBackOff", message, remainingMs);
    }
    event("Normal", "Pulling", `Pulling image ${JSON.stringify(image)}`);
    const startedMs = this.#clock.monotonicMs();
    let tookMs: number;
    try {
      const logins = await this.#credentials(request, image);
      tookMs = await this.#transfers.pull(
        { image, logins, sandbox: request.sandbox },
        {
          signal: request.signal,
          onProgress: (text) => event("Normal", "Pulling", `Pulling image ${JSON.stringify(image)}: ${text}`),
        },
      );
    } catch (error) {
      // The pod is terminating, which does not count as a failed pull.
      if (request.signal.aborted) throw error;
      const text = errorMessage(error);
      const nowMs = this.#clock.nowMs();
      this.#failures.set(key, { ...nextBackoff(failure, nowMs), failedAtMs: nowMs, message: text });
      event("Warning", "Failed", `Failed to pull image ${JSON.stringify(image)}: ${text}`);
      warnOfMissingSecrets(request);
      throw new ImageError("ErrImagePull", text, 0);
    }
    this.#failures.delete(key);
    const totalMs = this.#clock.monotonicMs() - startedMs;
    const [took, total] = [Math.min(tookMs, totalMs), totalMs].map((each) => goDuration(Math.round(each)));
    const size = (await this.#inspect(image, event))?.size ?? "0";
    event(
      "Normal",
      "Pulled",
      `Successfully pulled image ${JSON.stringify(image)} in ${took} (${total} including waiting). Image size: ${size} bytes.`,
    );
  }

  /** Returns the credentials to try, starting with the pod's pull secrets. */
  async #credentials({ pod, secret, event, signal }: ImageRequest, image: string): Promise<Login[]> {
    const [registry = ""] = fullImageName(image).split("/");
    const secrets = pullSecretNames(pod).flatMap((name) => secret(name) ?? []);
    const warn = (message: string) => event("Warning", "FailedToProvideCredentials", message);
    const provided = this.#options.provided?.(image, pod, warn);
    return [
      ...secretLogins(image, secrets),
      ...this.#nodeCredentials(registry).map((auth) => ({ auth, proofs: [nodeProof] })),
      ...(provided ? await unlessAborted(provided, signal) : []),
    ];
  }

  async #mayUse(request: ImageRequest, image: string, present: RuntimeImage): Promise<boolean> {
    const proofs = async () => (await this.#credentials(request, image)).flatMap((each) => each.proofs);
    const isImport = async () =>
      (await this.#shared?.fallbackImport(fullImageName(image), true)) !== undefined;
    return (await this.#options.records?.admits(image, present, proofs, isImport)) ?? true;
  }
}

function warnOfMissingSecrets(request: ImageRequest): void {
  const missing = pullSecretNames(request.pod).filter((name) => !request.secret(name));
  if (missing.length === 0) return;
  const message = `Unable to retrieve some image pull secrets (${missing.join(", ")}); attempting to pull the image may not succeed.`;
  request.event("Warning", "FailedToRetrieveImagePullSecret", message);
}

/** Skips entries without a name, which Helm charts often produce. */
function pullSecretNames(pod: Pod): string[] {
  return (pod.spec.imagePullSecrets ?? []).flatMap(({ name }) => name || []);
}
