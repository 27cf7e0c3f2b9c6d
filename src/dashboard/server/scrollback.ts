/**
 * Buffers the tail of a shell's output, addressed by offsets into the complete output. Each byte is copied once or
 * twice. Pure.
 */

export class Scrollback {
  #bytes = Buffer.alloc(0);
  #length = 0;
  #end = 0;

  get end(): number {
    return this.#end;
  }

  /** Appends data. Bytes before the offset `retainFrom` may be dropped. */
  add(data: Uint8Array, retainFrom: number): void {
    if (this.#length + data.length > this.#bytes.length) {
      const retained = this.from(retainFrom);
      this.#bytes = Buffer.allocUnsafeSlow(2 * (retained.length + data.length));
      this.#length = retained.copy(this.#bytes);
    }
    this.#bytes.set(data, this.#length);
    this.#length += data.length;
    this.#end += data.length;
  }

  /** Returns the bytes from `offset` on that are still buffered. */
  from(offset: number): Buffer {
    return this.#bytes.subarray(Math.max(0, this.#length - (this.#end - offset)), this.#length);
  }
}
