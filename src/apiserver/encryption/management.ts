/**
 * The node-side handlers for `trivet encryption`. Each call is short and safe to repeat, so the command can be
 * interrupted and the leader can change at any time.
 */
import { StatusError } from "#lib/base/errors.ts";
import type { HttpRequest } from "#lib/base/http.ts";
import { Decrypter } from "./decrypter.ts";
import type { Encryption } from "./encryption.ts";
import { isEncrypted, providerNameIn } from "./provider.ts";
import { discardPage, rewritePage } from "./rewrite.ts";
import { storedObjects } from "./stored-objects.ts";
import { objectsPrefix } from "./transformer.ts";

export interface EncryptionStatus {
  /** The provider that this node writes Secrets with: "trivet:ID", "aesgcm:NAME", "kms:NAME" or "identity". */
  secrets: string;
  /** The current cluster-managed key, if that encryption is enabled. */
  key?: { id: string; created: string };
  keyFile?: string;
  /** The nodes that have the cluster's keys. */
  holders: string[];
  providerConfig?: string;
  /** Object counts by provider. Plaintext objects are counted only for resources that encryption covers. */
  objects: Record<string, number>;
  /** The number of objects that are not stored with the current provider and key. */
  outdated: number;
  unreadable: { count: number; example?: string };
  problems: string[];
}

/** `request.path` ends with the action. */
export async function manage(encryption: Encryption, request: HttpRequest): Promise<object> {
  const { keys, config } = encryption;
  const action = `${request.method} ${request.path.split("/").slice(4).join("/")}`;
  if (action === "GET keys") return keys.dataKeys();
  await keys.refresh();
  const isEnabled = keys.keyring?.current !== undefined;
  if (action === "GET ") return status(encryption);
  const from = new URLSearchParams(request.query).get("from") ?? objectsPrefix;
  if (!from.startsWith(objectsPrefix))
    throw new StatusError("BadRequest", `"from" must begin with ${objectsPrefix}`);
  if (action === "POST rewrite") return rewritePage(encryption, from);
  if (action === "POST discard") return discardPage(encryption, from);
  if (action === "POST enable") {
    if (!isEnabled) await keys.addKey();
  } else if (action === "POST rotate") {
    if (!isEnabled && config === undefined)
      throw new StatusError("BadRequest", 'encryption is off: run "trivet encryption enable" to turn it on');
    await config?.probe();
    if (isEnabled) await keys.addKey();
  } else if (action === "POST disable") {
    if (isEnabled) await keys.disable();
  } else throw new StatusError("NotFound", `the management API has no ${request.method} ${request.path}`);
  return {};
}

async function status({ keys, config, transformer, options }: Encryption): Promise<EncryptionStatus> {
  const { keyring } = keys;
  const key = keyring?.keys.find(({ id }) => id === keyring.current);
  const hasKeys = keyring !== undefined && keyring.keys.length > 0;
  const result: EncryptionStatus = {
    secrets: providerNameIn(transformer.writerOf(`${objectsPrefix}secrets/`).prefix),
    ...(key && { key: { id: key.id, created: new Date(key.createdMs).toISOString() } }),
    ...(hasKeys && { keyFile: options.files.path }),
    holders: hasKeys ? keyring.holders.map(({ node }) => node).sort() : [],
    ...(config && { providerConfig: config.path }),
    objects: {},
    outdated: 0,
    unreadable: { count: 0 },
    problems: config?.problems() ?? [],
  };
  const decrypter = new Decrypter(transformer);
  for await (const kv of storedObjects(options.backend)) {
    if (!transformer.covers(kv.key) && !isEncrypted(kv.value)) continue;
    const name = providerNameIn(kv.value);
    result.objects[name] = (result.objects[name] ?? 0) + 1;
    const { failure } = await decrypter.decrypt(kv);
    if (failure !== undefined)
      result.unreadable = { count: result.unreadable.count + 1, example: `${kv.key}: ${failure.message}` };
    else if (transformer.isOutdated(kv.key, kv.value)) result.outdated++;
  }
  return result;
}
