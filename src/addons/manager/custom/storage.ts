/**
 * Reads and writes the Secret that stores a custom add-on (a user's manifests or Helm chart) with its spec, its
 * compressed objects and its status.
 */
import { randomUUID } from "node:crypto";
import { zstdCompressSync, zstdDecompressSync } from "node:zlib";
import * as v from "valibot";
import { parseObjectsJson } from "#lib/base/validate.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { addonsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { configMaps, secrets } from "#kube/kinds/resources.ts";
import { updateEnabledAddons } from "../state.ts";
import { unlessMissing } from "./dynamic-client.ts";
import { encodeSpec, recordPrefix, recordType } from "./record.ts";
import type { AddonSpec, RecordSecret } from "./record.ts";

const maxSecretBytes = 2 ** 20;
/**
 * The part of the Secret that is reserved for the status: a message, and an inventory with the objects of two
 * revisions.
 */
const statusBytes = { fixed: 16_384, perObject: 400 };
const maxUncompressedBytes = 32 * 2 ** 20;
const maxAttempts = 10;

export function readSecret(client: Client, name: string): Promise<RecordSecret | undefined> {
  return unlessMissing(client.get<RecordSecret>(secrets, settingsNamespace, recordPrefix + name));
}

export function decodeObjects(secret: RecordSecret): KubeObject[] {
  const compressed = Buffer.from(secret.data?.objects ?? "", "base64");
  const json = zstdDecompressSync(compressed, { maxOutputLength: maxUncompressedBytes });
  return parseObjectsJson(v.array(v.looseObject({ metadata: v.object({}) })), json, "add-on manifests");
}

/** `otherBytes` is the size of the chart's values, which share the Secret. */
export function encodeObjects(objects: readonly KubeObject[], otherBytes = 0): string {
  const json = Buffer.from(JSON.stringify(objects));
  const compressed = zstdCompressSync(json);
  const sizeBytes =
    compressed.length + otherBytes + statusBytes.fixed + objects.length * statusBytes.perObject;
  if (sizeBytes > maxSecretBytes || json.length > maxUncompressedBytes)
    throw new Error(
      "the add-on is too large (1 MiB compressed, 32 MiB uncompressed): split it into several add-ons",
    );
  return compressed.toString("base64");
}

/** Stores a new spec. `base` is the Secret from which it was computed. Throws if the stored spec has changed since. */
export async function storeDesiredState(
  client: Client,
  name: string,
  base: RecordSecret | undefined,
  desired: { spec: AddonSpec; objects?: string; values?: string },
): Promise<void> {
  const data = { ...desired, spec: encodeSpec(desired.spec) };
  const metadata = { namespace: settingsNamespace, name: recordPrefix + name };
  for (let attempt = 1; ; attempt++) {
    const current = await readSecret(client, name);
    const stored = current?.data;
    if (stored?.spec === data.spec && stored.values === (data.values ?? stored.values)) break;
    if (stored?.spec !== base?.data?.spec)
      throw new Error(`add-on "${name}" was changed concurrently by another command: try again`);
    try {
      if (current !== undefined) await client.update(secrets, { ...current, data: { ...stored, ...data } });
      else
        await client.create(secrets, { apiVersion: "v1", kind: "Secret", metadata, type: recordType, data });
      break;
    } catch (error) {
      if (!(error instanceof StatusError && error.code === 409) || attempt >= maxAttempts) throw error;
    }
  }
  await notifyNodes(client);
}

/**
 * Touches the add-ons ConfigMap, which makes the nodes check for custom add-ons. They watch Secrets only while one
 * exists.
 */
export async function notifyNodes(client: Client): Promise<void> {
  await updateEnabledAddons(client, (enabled) => enabled);
  const annotations = { "trivet.dev/custom-addons-change": randomUUID() };
  await client.patch(configMaps, settingsNamespace, addonsName, "merge", { metadata: { annotations } });
}
