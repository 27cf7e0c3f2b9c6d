/** Defines how the kubelet follows and cancels a pull. */
import type { ImageAuth, SandboxConfig } from "../cri/messages.ts";

export interface PullControl {
  signal: AbortSignal;
  /** Receives text for an event, such as "12.0 MiB of 80.0 MiB (15%)". */
  onProgress(text: string): void;
}

export interface ImageSource {
  /** Returns the ID of the pulled image. */
  pullImage(
    image: string,
    auth: ImageAuth | undefined,
    sandbox: SandboxConfig | undefined,
    control: PullControl,
  ): Promise<string>;
}

/** The registry stopped sending, or never responded. */
export class PullStalledError extends Error {
  override name = "PullStalledError";
}
