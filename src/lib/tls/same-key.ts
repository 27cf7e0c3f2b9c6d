/** Compares public keys. */
import type { KeyObject } from "node:crypto";

/**
 * Use this instead of `KeyObject.equals`. For keys of different types, that leaves an error in OpenSSL's queue, which
 * fails the thread's next TLS connection.
 */
export function isSameKey(left: KeyObject, right: KeyObject): boolean {
  return left.asymmetricKeyType === right.asymmetricKeyType && left.equals(right);
}
