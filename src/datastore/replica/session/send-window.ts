/**
 * Flow control for a backend session (datastore access from another thread or node): counts the bytes that the client
 * has not acknowledged. Both sides count whole messages, so their counts never drift apart.
 */

import { acknowledgedBytes } from "./backend-session.ts";

const defaultWindowBytes = 8 << 20;

export class SendWindow {
  readonly #windowBytes: number;
  #outstandingBytes = 0;

  /**
   * The window is at least twice `acknowledgedBytes`. A smaller window could stay full after the client has read
   * everything.
   */
  constructor(windowBytes = defaultWindowBytes) {
    this.#windowBytes = Math.max(windowBytes, 2 * acknowledgedBytes);
  }

  onSent(bytes: number): void {
    this.#outstandingBytes += bytes;
  }

  onAcknowledged(): void {
    this.#outstandingBytes = Math.max(this.#outstandingBytes - acknowledgedBytes, 0);
  }

  /** Whether the window is full, including the bytes that are about to be sent. */
  isFull(aboutToSendBytes: number): boolean {
    return this.#outstandingBytes + aboutToSendBytes >= this.#windowBytes;
  }

  /** Like `isFull`, for responses. Their window is twice as large, so that events cannot delay them. */
  isFullForResponses(aboutToSendBytes: number): boolean {
    return this.#outstandingBytes + aboutToSendBytes >= 2 * this.#windowBytes;
  }

  /** Whether at least half of the window is free, so that paused watches should resume. */
  get canResume(): boolean {
    return this.#outstandingBytes <= this.#windowBytes / 2;
  }
}
