/** The leader's steps for encryption at rest in a rotation of the cluster's keys. Encryption that is off stays off. */
import type { Encryption } from "./encryption.ts";
import { rewritePage } from "./rewrite.ts";
import { objectsPrefix } from "./transformer.ts";

/** A node that has not replaced its node key yet gets no box, and requests one when it has. */
export async function replaceDataKey(encryption: Encryption): Promise<void> {
  if (await isEnabled(encryption)) await encryption.keys.addKey();
}

export async function rewriteSecrets(encryption: Encryption): Promise<void> {
  let from = (await isEnabled(encryption)) ? objectsPrefix : undefined;
  while (from !== undefined) from = (await rewritePage(encryption, from)).next;
}

async function isEnabled({ keys }: Encryption): Promise<boolean> {
  await keys.refresh();
  return keys.keyring?.current !== undefined;
}
