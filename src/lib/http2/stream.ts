/** The server's state for one HTTP/2 request and its response. The connection decides when queued data is sent. */

/** Receives a request's body. */
export interface StreamReader {
  /** The chunk shares memory with the connection's input. */
  onData(chunk: Buffer): void;
  /** Called when the request is complete. */
  onEnd(): void;
  /** Called if the stream is reset or the connection closes. No more data arrives, and no response is needed. */
  onAbort(): void;
  /** Called last, whether the response was completed or aborted. */
  onClose?(): void;
}

/** The connection's methods that a stream calls. */
export interface StreamOwner {
  sendHeaders(stream: Http2Stream, block: Buffer, isLast: boolean): void;
  /** Called after data or trailers were queued. */
  sendSoon(stream: Http2Stream): void;
  sendWindowUpdate(stream: Http2Stream, sizeBytes: number): void;
  /** Resets the stream, so that the client cannot mistake a partial response for a complete one. */
  abort(stream: Http2Stream): void;
}

export class Http2Stream {
  readonly id: number;
  readonly openedMs: number;
  readonly #owner: StreamOwner;
  reader: StreamReader | undefined;
  /** The client's flow control window. It can be negative after the client has lowered its initial window size. */
  sendWindowBytes: number;
  /** The received bytes that have not been returned to the client's window yet. */
  heldBytes = 0;
  /** The part of Content-Length that has not arrived. Undefined without that header. */
  expectedBytes: number | undefined;
  /** The response headers have been sent. */
  hasResponded = false;
  /** Whether the request and the response, respectively, have ended on the wire. */
  requestEnded = false;
  responseEnded = false;
  queuedBytes = 0;
  /** The handler has finished the response, although data may still be queued. */
  isFinished = false;
  trailers: Buffer | undefined;
  #queue: Buffer[] = [];
  /** The index of the queue's first entry. `shift` on a long array would move all other entries. */
  #queueHead = 0;
  #consumedBytes = 0;
  #sentCallbacks: (() => void)[] = [];

  constructor(id: number, owner: StreamOwner, sendWindowBytes: number, openedMs: number) {
    this.openedMs = openedMs;
    this.id = id;
    this.#owner = owner;
    this.sendWindowBytes = sendWindowBytes;
  }

  get isClosedForWriting(): boolean {
    return this.responseEnded || this.isFinished;
  }

  /** Sends an encoded header block. With `isLast`, the block is the entire response. */
  respond(block: Buffer, isLast = false): void {
    this.#owner.sendHeaders(this, block, isLast);
  }

  /** Queues data, and takes ownership of the buffer. */
  send(data: Buffer): void {
    if (this.isClosedForWriting || data.length === 0) return;
    this.#add(data);
    this.#owner.sendSoon(this);
  }

  /** Ends the response after all queued data, with optional trailers. */
  finish(trailers?: Buffer): void {
    if (this.isClosedForWriting) return;
    this.isFinished = true;
    this.trailers = trailers;
    this.#owner.sendSoon(this);
  }

  /** Sends the last data and ends the response, in as few frames as possible. */
  end(data: Buffer): void {
    if (this.isClosedForWriting) return;
    if (data.length > 0) this.#add(data);
    this.finish();
  }

  /** Resets the stream because the response cannot be completed. */
  abort(): void {
    if (!this.responseEnded) this.#owner.abort(this);
  }

  #add(data: Buffer): void {
    this.#queue.push(data);
    this.queuedBytes += data.length;
  }

  /** Marks request bytes as processed, which allows the client to send as many more. */
  consume(sizeBytes: number): void {
    this.#consumedBytes += sizeBytes;
    if (this.#consumedBytes < windowStepBytes || this.requestEnded) return;
    this.#owner.sendWindowUpdate(this, this.#consumedBytes);
    this.#consumedBytes = 0;
  }

  /** Resolves once all queued data has been sent or discarded. */
  sent(): Promise<void> {
    return new Promise((resolve) => this.onceSent(resolve));
  }

  /** The callback form of `sent`. It calls back synchronously if nothing is queued. */
  onceSent(callback: () => void): void {
    if (this.queuedBytes > 0 && !this.responseEnded) this.#sentCallbacks.push(callback);
    else callback();
  }

  /** Called by the connection to dequeue up to `maxBytes`. */
  take(maxBytes: number): Buffer {
    const first = this.#queue[this.#queueHead] as Buffer;
    const isWhole = first.length <= maxBytes;
    if (!isWhole) this.#queue[this.#queueHead] = first.subarray(maxBytes);
    else if (++this.#queueHead === this.#queue.length || this.#queueHead === maxSentEntries) {
      this.#queue = this.#queue.slice(this.#queueHead);
      this.#queueHead = 0;
    }
    const data = isWhole ? first : first.subarray(0, maxBytes);
    this.queuedBytes -= data.length;
    return data;
  }

  /** Called by the connection to discard the queue. */
  dropData(): void {
    this.#queue = [];
    this.#queueHead = 0;
    this.queuedBytes = 0;
  }

  /** Called by the connection when the queue has drained or the stream has closed. */
  notifySent(): void {
    if (this.#sentCallbacks.length === 0) return;
    const callbacks = this.#sentCallbacks;
    this.#sentCallbacks = [];
    for (const resolve of callbacks) resolve();
  }
}

const windowStepBytes = 64 << 10;
/** The queue is compacted once this many sent entries have accumulated at its front. */
const maxSentEntries = 1024;
