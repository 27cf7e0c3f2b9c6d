/** Lists the keys that a cluster currently uses, by names such as "n1 pki/ca.key". */
import assert from "node:assert/strict";
import { createPrivateKey } from "node:crypto";
import { globSync, readFileSync } from "node:fs";
import { KeyFiles } from "#apiserver/encryption/own/key-files.ts";
import { deriveKey } from "#cluster/pki/derived-key.ts";
import { readAuthorities } from "#cluster/pki/key-state.ts";
import { readBoxKeys } from "#cluster/rotation/box-keys.ts";
import { registryObject } from "#kube/contracts/registry.ts";
import type { Cluster } from "./cluster.ts";

export async function readKeys(cluster: Cluster): Promise<Record<string, Buffer>> {
  const keys: Record<string, Buffer> = {};
  for (const node of cluster.nodes()) {
    const cwd = cluster.dataDir(node);
    for (const file of globSync("*/*.key", { cwd }))
      keys[`${node} ${file}`] = secretIn(readFileSync(`${cwd}/${file}`, "utf8"));
  }
  for (const node of cluster.nodes("control-plane"))
    keys[`${node} box key`] = secretIn(readBoxKeys(cluster.dataDir(node))!.secret);
  const clusterKey = readAuthorities(cluster.dataDir("n1")).cluster.key;
  for (const name of ["etcd", "front-proxy"] as const)
    keys[`${name} CA key`] = secretIn(deriveKey(clusterKey, name));
  keys["pod CA key"] = secretIn(deriveKey(readAuthorities(cluster.dataDir("n1")).serviceAccountKey, "pod"));
  const dataKeys = new KeyFiles(cluster.dataDir("n1"), undefined).open();
  const { secrets } = JSON.parse(await cluster.trivet("n1", "encryption", "status", "--format", "json")) as {
    secrets: string;
  };
  // A cluster that an early release created does not encrypt Secrets.
  if (Object.keys(dataKeys).length > 0)
    keys["data key"] = secretIn(dataKeys[Object.keys(dataKeys).find((id) => secrets.includes(id))!]!);
  for (const [user, password] of await readRegistryPasswords(cluster))
    keys[`registry password of ${user}`] = Buffer.from(password);
  return keys;
}

/** Fails if the cluster still uses one of the `earlier` keys. */
export async function assertKeysReplaced(cluster: Cluster, earlier: Record<string, Buffer>): Promise<void> {
  const kept = Object.entries(await readKeys(cluster)).filter(([, key]) =>
    Object.values(earlier).some((each) => each.equals(key)),
  );
  assert.deepEqual(
    kept.map(([name]) => name),
    [],
  );
}

/** Returns nothing if the registry is disabled. */
export async function readRegistryPasswords(cluster: Cluster): Promise<[user: string, password: string][]> {
  const { namespace, name } = registryObject;
  const data = await cluster
    .kubectl()
    .ok(["get", "secret", "-n", namespace, name, "--ignore-not-found", "-o", "jsonpath={.data}"]);
  return Object.entries(JSON.parse(data || "{}") as Record<string, string>).map(([user, value]) => [
    user,
    atob(value),
  ]);
}

/** Returns the bytes that every format of the key contains. `text` is PEM, or its first line is base64. */
export function secretIn(text: string): Buffer {
  const encoded = text.startsWith("-----")
    ? createPrivateKey(text).export({ format: "jwk" }).d
    : text.split("\n")[0];
  return Buffer.from(encoded!, "base64");
}
