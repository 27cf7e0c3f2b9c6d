/** Stores the etcd settings in node.json: an external etcd as the datastore, and the built-in datastore's etcd API. */
import { X509Certificate, createPrivateKey } from "node:crypto";
import { readFileSync } from "node:fs";
import { errorCode, FatalError } from "#lib/base/errors.ts";
import type { DatastoreSettings, NodeIdentity } from "#cluster/state/identity.ts";
import { writeIdentity } from "#cluster/state/identity.ts";
import { MissingFileError } from "#kube/config-file/input-file.ts";
import { type Settings, settings } from "#ops/config/settings.ts";
import { portProblem } from "#ops/service/preflight.ts";

/** Returns the external etcd, which joining nodes inherit. Throws if the settings conflict or a file is invalid. */
export function declaredDatastore(values: Settings): DatastoreSettings | undefined {
  const { datastore, "datastore-ca": ca, "datastore-cert": cert, "datastore-key": key } = values;
  if (datastore === undefined) {
    if ((ca ?? cert ?? key) === undefined) return undefined;
    throw new Error("--datastore-ca, --datastore-cert and --datastore-key need --datastore");
  }
  if (datastore.length === 0) throw new Error("--datastore takes addresses such as https://10.0.0.1:2379");
  if ((cert === undefined) !== (key === undefined))
    throw new Error("--datastore-cert and --datastore-key must be used together");
  return {
    endpoints: datastore.map((url) => new URL(url).origin),
    prefix: values["datastore-prefix"] ?? settings["datastore-prefix"].default,
    ...readCertificates(ca, cert, key),
  };
}

/** Returns the updated identity. */
export function saveDatastore(
  dataDir: string,
  identity: NodeIdentity,
  datastore: DatastoreSettings,
): NodeIdentity {
  const changed = { ...identity, settings: { ...identity.settings, datastore } };
  writeIdentity(dataDir, changed);
  return changed;
}

/** Rejects a new port on which the node could not listen at its next start. */
export async function checkEtcdApiPort(port?: number | false, identity?: NodeIdentity): Promise<void> {
  if (port && port !== identity?.settings.etcdApiPort && (await portProblem(port, "etcd API")))
    throw new FatalError("portTaken", `etcd-api: port ${port} is in use; nothing was changed`);
}

/** Saves the port, or false to disable the API, for the node's next start. Returns `identity` if nothing changes. */
export function saveEtcdApiPort(
  dataDir: string,
  identity: NodeIdentity,
  port?: number | false,
): NodeIdentity {
  const { etcdApiPort = false, ...others } = identity.settings;
  if (port === undefined || port === etcdApiPort) return identity;
  const changed = { ...identity, settings: port ? { ...others, etcdApiPort: port } : others };
  writeIdentity(dataDir, changed);
  return changed;
}

/**
 * A wrong endpoint or certificate can be corrected until the cluster's first node has started. A built-in replica or a
 * joined cluster is never replaced.
 */
export function canCorrectDatastore({ state, grant, settings }: NodeIdentity): boolean {
  return state === "creating" && grant === undefined && settings.datastore !== undefined;
}

function readCertificates(caFile?: string, certFile?: string, keyFile?: string): Partial<DatastoreSettings> {
  const ca = readPem("--datastore-ca", caFile, (text) => new X509Certificate(text));
  const cert = readPem("--datastore-cert", certFile, (text) => new X509Certificate(text));
  const key = readPem("--datastore-key", keyFile, createPrivateKey);
  if (cert !== undefined && key !== undefined && !cert.parsed.checkPrivateKey(key.parsed))
    throw new Error(`--datastore-key: ${keyFile} is not the key of ${certFile}`);
  return {
    ...(ca === undefined ? {} : { ca: ca.text }),
    ...(cert === undefined ? {} : { cert: cert.text }),
    ...(key === undefined ? {} : { key: key.text }),
  };
}

function readPem<T>(
  flag: string,
  file: string | undefined,
  parse: (text: string) => T,
): { text: string; parsed: T } | undefined {
  if (file === undefined) return undefined;
  let text: string;
  try {
    text = readFileSync(file, "utf8");
  } catch (cause) {
    const code = errorCode(cause);
    const message = `${flag}: failed to read ${file}: ${code}`;
    throw code === "ENOENT" ? new MissingFileError(message, { cause }) : new Error(message, { cause });
  }
  try {
    return { text, parsed: parse(text) };
  } catch (cause) {
    const expected = flag === "--datastore-key" ? "private key without a password" : "certificate";
    throw new Error(`${flag}: ${file} is not a valid PEM ${expected}`, { cause });
  }
}
