/** Collects the credentials on a control-plane node of the lab, and those that can be made with its keys. */
import { createSign } from "node:crypto";
import { existsSync, globSync, readFileSync } from "node:fs";
import { deriveSharedToken, toStoredToken } from "#cluster/membership/shared-token.ts";
import { deriveKey } from "#cluster/pki/derived-key.ts";
import { readAuthorities } from "#cluster/pki/key-state.ts";
import { issue } from "#cluster/pki/signing.ts";
import { parseJoinToken } from "#cluster/state/token.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import type { Cluster } from "./cluster.ts";
import { readRegistryPasswords } from "./inventory.ts";

export interface Credential {
  name: string;
  tls?: { cert: string; key: string };
  authorization?: string;
  /** A token for a worker. */
  join?: { tokenId: string; secret: string; claim?: string };
}

export async function collectCredentials(cluster: Cluster, node: string): Promise<Credential[]> {
  return [
    ...storedCertificates(cluster.dataDir(node)),
    ...(await issueCertificates(cluster.dataDir(node))),
    ...(await serviceAccountTokens(cluster, node)),
    ...(await createJoinTokens(cluster, node)),
    ...(await readRegistryPasswords(cluster)).map(([user, password]) => ({
      name: `registry password of ${user}`,
      authorization: `Basic ${btoa(`${user}:${password}`)}`,
    })),
  ];
}

function storedCertificates(dataDir: string): Credential[] {
  const read = (file: string): string => readFileSync(`${dataDir}/${file}`, "utf8");
  const { cert, key } = readKubeconfig(`${dataDir}/kubeconfig`).transport;
  return globSync("**/*.key", { cwd: dataDir })
    .map((file) => file.replace(/\.key$/, ""))
    .filter((name) => existsSync(`${dataDir}/${name}.crt`))
    .map((name) => ({ name, tls: { cert: read(`${name}.crt`), key: read(`${name}.key`) } }))
    .concat({ name: "kubeconfig", tls: { cert: String(cert), key: String(key) } });
}

/** None of these has the node's name, so revoking the node does not affect them. */
function issueCertificates(dataDir: string): Promise<Credential[]> {
  const { cluster, peer } = readAuthorities(dataDir);
  const etcd = {
    key: deriveKey(cluster.key, "etcd"),
    certificate: readFileSync(`${dataDir}/etcd/ca.crt`, "utf8"),
  };
  const requests = [
    { name: "new etcd client", authority: etcd, commonName: "finder" },
    {
      name: "new administrator",
      authority: cluster,
      commonName: "finder",
      organizations: ["system:masters"],
    },
    {
      name: "new kubelet",
      authority: cluster,
      commonName: "system:node:finder",
      organizations: ["system:nodes"],
    },
    { name: "new peer", authority: peer, commonName: "n2" },
  ];
  return Promise.all(
    requests.map(async ({ name, authority, ...subject }) => {
      const { certificate, key } = await issue(authority, {
        ...subject,
        hosts: [],
        usages: ["client"],
        validDays: 1,
      });
      return { name, tls: { cert: certificate + authority.certificate, key } };
    }),
  );
}

/** Returns the token of the node's pod, and a new one that is bound to neither a pod nor a node. */
async function serviceAccountTokens(cluster: Cluster, node: string): Promise<Credential[]> {
  const kubectl = cluster.kubectl(node);
  const path = "/var/run/secrets/kubernetes.io/serviceaccount/token";
  const mounted = await kubectl.ok(["exec", `on-${node}`, "-c", "web", "--", "cat", path]);
  const [header = "", payload = ""] = (await kubectl.ok(["create", "token", "default"])).split(".");
  const claims = JSON.parse(Buffer.from(payload, "base64url").toString()) as { exp: number };
  const unsigned = `${header}.${Buffer.from(JSON.stringify({ ...claims, exp: claims.exp + 86_400 })).toString("base64url")}`;
  const { serviceAccountKey } = readAuthorities(cluster.dataDir(node));
  const signature = createSign("sha256").update(unsigned).sign(serviceAccountKey, "base64url");
  return [
    { name: "pod's token", authorization: `Bearer ${mounted}` },
    { name: "new token", authorization: `Bearer ${unsigned}.${signature}` },
  ];
}

async function createJoinTokens(cluster: Cluster, node: string): Promise<Credential[]> {
  const { tokenId, secret } = parseJoinToken(
    await cluster.trivet(node, "add-node", "--worker", "--ttl=1h", "--format=short"),
  );
  const shared = deriveSharedToken((await cluster.trivet(node, "token", "generate")).trim());
  const change = JSON.stringify({ set: { worker: toStoredToken(shared) } });
  await cluster.kubectl(node).ok(["create", "--raw", "/trivet/v1/shared-tokens", "-f", "-"], change);
  return [
    { name: "join token", join: { tokenId, secret } },
    { name: "pre-shared token", join: { tokenId: shared.id, secret: shared.secret, claim: "finder" } },
  ];
}
