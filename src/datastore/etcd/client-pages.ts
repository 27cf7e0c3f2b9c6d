/**
 * Reads pages that are bounded in bytes from an external etcd, which can only limit the number of keys. That number
 * follows from the size of the last page, and a response that is far too large is dropped unread.
 */
import type { RangeRequest, RangeResult } from "#lib/backend/backend.ts";
import { pageBytes, takePage } from "#lib/backend/pages.ts";
import { hasReason } from "#lib/base/errors.ts";

const maxResponseBytes = 8 * pageBytes;

type ReadRange = (request: RangeRequest, maxResponseBytes?: number) => Promise<RangeResult>;

export class PageReader {
  readonly #readRange: ReadRange;
  #keysWithValues = 64;

  constructor(readRange: ReadRange) {
    this.#readRange = readRange;
  }

  async read(request: RangeRequest, maxKeys: number): Promise<RangeResult> {
    const isKeysOnly = request.keysOnly === true;
    const limit = Math.min(maxKeys, isKeysOnly ? 1000 : this.#keysWithValues);
    const { revision, kvs, more } = await this.#readAtMost(request, limit);
    const page = takePage(kvs, Infinity);
    if (!isKeysOnly && (page.more || more))
      this.#keysWithValues = page.more ? page.count : Math.max(this.#keysWithValues, page.count * 2);
    return { ...page, revision, more: page.more || more };
  }

  async #readAtMost(request: RangeRequest, limit: number): Promise<RangeResult> {
    if (limit === 1) return this.#readRange({ ...request, limit });
    try {
      return await this.#readRange({ ...request, limit }, maxResponseBytes);
    } catch (error) {
      // gRPC has one code for an oversized response and an overloaded server. A smaller request suits both.
      if (!hasReason(error, "TooManyRequests")) throw error;
      return this.#readAtMost(request, Math.ceil(limit / 8));
    }
  }
}
