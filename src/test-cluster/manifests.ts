/** Installs the CRDs and other objects with which a test cluster starts. */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { parseManifests } from "#addons/installer/documents.ts";
import { DynamicClient } from "#addons/manager/custom/dynamic-client.ts";
import type { ServedResource } from "#addons/manager/custom/dynamic-client.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { customResourceDefinitions, serviceAccounts } from "#kube/kinds/resources.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { errorMessage, hasCode } from "#lib/base/errors.ts";
import { isObject } from "#lib/base/json.ts";
import type { ClusterSpec } from "./messages.d.ts";

/** Other kinds go in the gap. Webhooks come last, because the test starts their servers later. */
const rankByKind: Readonly<Record<string, number>> = {
  CustomResourceDefinition: -3,
  Namespace: -2,
  ServiceAccount: -1,
  Pod: 1,
  MutatingWebhookConfiguration: 2,
  ValidatingWebhookConfiguration: 2,
};
const waitOptions = { timeoutMs: 10_000 };

/** Resolves when the CRDs are established. Webhooks on loopback that have no `caBundle` get `ca`. */
export async function installManifests(
  client: ApiClient,
  manifests: ClusterSpec["manifests"],
  ca: string,
): Promise<void> {
  const rankOf = ({ kind = "" }: KubeObject): number => rankByKind[kind] ?? 0;
  const objects = manifests.flatMap(read);
  for (const object of objects.toSorted((a, b) => rankOf(a) - rankOf(b))) {
    if (object.apiVersion?.includes(".k8s.io/")) trustLoopbackWebhooks(object, ca);
    try {
      await install(client, object);
    } catch (cause) {
      throw new Error(`failed to install ${object.kind} ${object.metadata.name}: ${errorMessage(cause)}`, {
        cause,
      });
    }
  }
}

function read(manifest: string | object, index: number): KubeObject[] {
  if (typeof manifest !== "string")
    return parseManifests(Buffer.from(JSON.stringify(manifest)), `manifests[${index}]`);
  try {
    const files = statSync(manifest).isDirectory() ? manifestsIn(manifest) : [manifest];
    return files.flatMap((file) => parseManifests(readFileSync(file), file));
  } catch (cause) {
    if (hasCode(cause, "ENOENT")) throw new Error(`${manifest} does not exist`, { cause });
    throw cause;
  }
}

function manifestsIn(directory: string): string[] {
  const names = readdirSync(directory).filter((name) => /^(?!kustomization\.).*\.(ya?ml|json)$/.test(name));
  if (names.length === 0) throw new Error(`${directory} contains no .yaml, .yml or .json file`);
  return names.sort().map((name) => join(directory, name));
}

function trustLoopbackWebhooks(value: unknown, ca: string): void {
  if (typeof value !== "object" || value === null) return;
  const config = isObject(value) ? value["clientConfig"] : undefined;
  if (isObject(config) && /^https:\/\/(127\.0\.0\.1|localhost)([:/]|$)/.test(String(config["url"])))
    config["caBundle"] ??= Buffer.from(ca).toString("base64");
  for (const each of Object.values(value)) trustLoopbackWebhooks(each, ca);
}

async function install(client: ApiClient, object: KubeObject): Promise<void> {
  const resource = await resourceOf(client, object);
  const { name = "", namespace = "default" } = object.metadata;
  const options = { fieldManager: "trivet-test-cluster", force: true };
  await client.patch(resource, resource.namespaced ? namespace : undefined, name, "apply", object, options);
  if (object.kind === "Namespace")
    await waitUntil(
      async () => (await client.list(serviceAccounts, { namespace: name })).items.length > 0,
      waitOptions,
    );
  if (object.kind !== "CustomResourceDefinition") return;
  const conditions = async () =>
    (await client.get(customResourceDefinitions, undefined, name)).status?.conditions ?? [];
  const isEstablished = async () =>
    (await conditions()).some(({ type, status }) => type === "Established" && status === "True");
  if (!(await waitUntil(isEstablished, waitOptions)))
    throw new Error(
      `it is not established: ${(await conditions()).map(({ message }) => message).join("; ")}`,
    );
}

async function resourceOf(client: ApiClient, object: KubeObject): Promise<ServedResource> {
  const resource = await new DynamicClient(client, { dryRun: true }).resourceOf(object);
  if (resource === undefined)
    throw new Error(`${object.apiVersion} has no such kind; add its CRD to the manifests`);
  return resource;
}
