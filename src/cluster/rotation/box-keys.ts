/** A control-plane node's key pairs for the boxes in which it receives the cluster's next keys. */
import * as v from "valibot";
import { pkiPath } from "#cluster/pki/files.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { randomSecret } from "#lib/crypto/sealed-box.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";

const boxKeysSchema = v.object({
  /** The last generation for which this node has replaced these keys, and all its other keys. */
  generation: v.number(),
  secret: v.string(),
  /** The next box is sealed for this key if the node stopped before it could report the new one. */
  previousSecret: v.optional(v.string()),
});
type BoxKeys = v.InferOutput<typeof boxKeysSchema>;

const file = "rotation.json";

export function readBoxKeys(dataDir: string): BoxKeys | undefined {
  return tryParseJson(boxKeysSchema, readIfExists(pkiPath(dataDir, file)) ?? "");
}

export function replaceBoxKeys(dataDir: string, generation: number): BoxKeys {
  const keys = { generation, secret: randomSecret(), previousSecret: readBoxKeys(dataDir)?.secret };
  writeFileAtomicSync(pkiPath(dataDir, file), JSON.stringify(keys));
  return keys;
}
