/**
 * Stores sensitive values that must survive a reload: the token and unsaved drafts. They are kept in sessionStorage,
 * encrypted with a non-extractable key. If the browser cannot provide such a key, nothing is stored.
 */

const prefix = "sealed:";
let key: Promise<CryptoKey | undefined> | undefined;
/** Serializes writes in call order. */
let lastWrite = Promise.resolve();

/** Stores a value, or deletes it if `text` is undefined. */
export function saveEncrypted(name: string, text: string | undefined): Promise<void> {
  const write = async (): Promise<void> => {
    const secret = text === undefined ? undefined : await (key ??= loadKey());
    if (secret === undefined) return sessionStorage.removeItem(prefix + name);
    const iv = crypto.getRandomValues(new Uint8Array(12));
    const ciphertext = await crypto.subtle.encrypt(
      { name: "AES-GCM", iv },
      secret,
      new TextEncoder().encode(text),
    );
    sessionStorage.setItem(prefix + name, `${iv.toBase64()}.${new Uint8Array(ciphertext).toBase64()}`);
  };
  // The storage may be full. The page still has the value in memory.
  return (lastWrite = lastWrite.then(write).catch(() => sessionStorage.removeItem(prefix + name)));
}

/** Clears all of the tab's storage immediately, and again after the pending writes. */
export function clearStorage(): Promise<void> {
  sessionStorage.clear();
  return (lastWrite = lastWrite.then(() => sessionStorage.clear()));
}

export function storedNames(): string[] {
  return Object.keys(sessionStorage).flatMap((each) =>
    each.startsWith(prefix) ? each.slice(prefix.length) : [],
  );
}

export async function loadEncrypted(name: string): Promise<string | undefined> {
  await lastWrite;
  const [iv, ciphertext] = sessionStorage.getItem(prefix + name)?.split(".") ?? [];
  const secret = ciphertext === undefined ? undefined : await (key ??= loadKey());
  if (secret === undefined) return undefined;
  return crypto.subtle
    .decrypt({ name: "AES-GCM", iv: Uint8Array.fromBase64(iv!) }, secret, Uint8Array.fromBase64(ciphertext!))
    .then((plaintext) => new TextDecoder().decode(plaintext))
    .catch(() => undefined);
}

async function loadKey(): Promise<CryptoKey | undefined> {
  try {
    const opening = indexedDB.open("trivet");
    opening.onupgradeneeded = () => opening.result.createObjectStore("keys");
    const database = await resultOf(opening);
    const keys = (mode: IDBTransactionMode) => database.transaction("keys", mode).objectStore("keys");
    const readStoredKey = () => resultOf(keys("readonly").get("vault")) as Promise<CryptoKey | undefined>;
    const found = await readStoredKey();
    if (found !== undefined) return found;
    const newKey = await crypto.subtle.generateKey({ name: "AES-GCM", length: 256 }, false, [
      "encrypt",
      "decrypt",
    ]);
    // Another tab may have stored a key first.
    return await resultOf(keys("readwrite").add(newKey, "vault")).then(() => newKey, readStoredKey);
  } catch {
    return undefined;
  }
}

function resultOf<T>(request: IDBRequest<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
}
