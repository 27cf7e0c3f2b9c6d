/**
 * Measures how a node's time and memory grow with the stored data: 100 MB and 1 GB, half in Secrets of 500 KB and half in
 * custom resources of 50 KB. The cluster has its default settings, so it encrypts, audits and records undo history.
 *
 *     npm run bench -- data-size [--bytes N]
 */
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { resourcePath } from "#kube/client/paths.ts";
import type { ResourceName } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { customResourceDefinitions, namespaces, secrets } from "#kube/kinds/resources.ts";
import { labAddNode, trivetProgram } from "#lab/cluster.ts";
import { withApi } from "#lab/drill/cluster.ts";
import type { Lab } from "#lab/lab.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { ignoreReasons } from "#lib/base/errors.ts";
import { defaultDataDir, kubeconfigPath } from "#lib/host/paths.ts";
import { withConnection } from "#ops/admin-client/node-access.ts";
import { logProgress } from "./datastore/options.ts";
import { launcher, startLab } from "./lab/lab.ts";
import { measureUsage } from "./lab/usage.ts";
import type { Usage } from "./lab/usage.ts";
import { printTable } from "./table.ts";

const { values } = parseArgs({
  strict: false,
  options: { bytes: { type: "string" }, quick: { type: "boolean" } },
});
const sizes = values.bytes ? [Number(values.bytes)] : values.quick ? [1e8] : [1e8, 1e9];
const namespace = "data";
const reports = { group: "bench.example", version: "v1", plural: "reports" };
const backupFile = "/var/lib/data-size.backup";
const timeoutSeconds = 1800;
const timeoutMs = timeoutSeconds * 1000;

const results: Map<string, Usage>[] = [];
for (const sizeBytes of sizes) results.push(await measureAll(sizeBytes));
printTable(
  "Time and memory by stored data (targets: at most twelvefold time, and 400 MB)",
  ["step", ...sizes.flatMap((size) => ["s", "CPU s", "peak MB"].map((unit) => `${size / 1e6} MB: ${unit}`))],
  [...results[0]!.keys()].map((step) => [step, ...results.flatMap((each) => cellsOf(each.get(step)!))]),
);

async function measureAll(sizeBytes: number): Promise<Map<string, Usage>> {
  const lab = await startLab({ nodes: 1 });
  const usages = new Map<string, Usage>();
  const measure = async (step: string, work: () => Promise<unknown>): Promise<void> => {
    usages.set(step, await measureUsage(lab, work));
    logProgress([step, ...cellsOf(usages.get(step)!)].join(" | "));
  };
  await addKind(lab);
  await measure("write", () => fill(lab, sizeBytes));
  await lab.stop("n1");
  await measure("start", () => start(lab, "n1"));
  await measure("list in JSON", async () => {
    for (const resource of [secrets, reports]) await list(lab, resource, "application/json", sizeBytes / 2);
  });
  // Only built-in kinds have a protobuf form. It is smaller, because it needs no base64.
  await measure("list Secrets in protobuf", () =>
    list(lab, secrets, "application/vnd.kubernetes.protobuf", (sizeBytes / 2) * 0.75),
  );
  await measure("backup", () => lab.mustRun("n1", [launcher, "backup", backupFile], { timeoutMs }));
  await measure("join", async () => {
    await labAddNode(lab, "control-plane", { program: trivetProgram([launcher]), timeoutSeconds });
    await untilServed(lab, "n2");
  });
  await lab.stop("n2");
  writeFileSync(lab.pathOf("n2", `${defaultDataDir}/replica/state.db`), "corrupt", { flag: "r+" });
  await measure("heal a member", () => start(lab, "n2"));
  await lab.stop("n2");
  await measure("delete the namespace", () => deleteNamespace(lab));
  await lab.stop("n1");
  await measure("restore and start", async () => {
    await lab.mustRun("n1", [launcher, "restore", backupFile, "--yes", "--no-start"], { timeoutMs });
    await start(lab, "n1");
  });
  await lab.down();
  return usages;
}

function addKind(lab: Lab): Promise<void> {
  const { group, version, plural } = reports;
  const openAPIV3Schema = { type: "object", properties: { text: { type: "string" } } };
  const versions = [{ name: version, served: true, storage: true, schema: { openAPIV3Schema } }];
  return withApi(lab, async (api) => {
    await api.create<KubeObject>(namespaces, { metadata: { name: namespace } });
    await api.create<KubeObject>(customResourceDefinitions, {
      metadata: { name: `${plural}.${group}` },
      spec: { group, scope: "Namespaced", names: { plural, kind: "Report" }, versions },
    });
    await untilServed(lab, "n1");
  });
}

async function fill(lab: Lab, sizeBytes: number): Promise<void> {
  const text = (length: number): string => randomBytes(length * 0.75).toString("base64");
  const addAll = (resource: ResourceName, objectBytes: number, content: () => object) =>
    withApi(lab, async (api) => {
      const numbers = Array.from({ length: sizeBytes / 2 / objectBytes }).keys();
      const add = async (): Promise<void> => {
        for (const number of numbers)
          await api.create<KubeObject>(resource, {
            metadata: { namespace, name: `n-${number}` },
            ...content(),
          });
      };
      await Promise.all(Array.from({ length: 4 }, add));
    });
  await addAll(secrets, 500_000, () => ({ data: { release: text(500_000) } }));
  await addAll(reports, 50_000, () => ({
    apiVersion: "bench.example/v1",
    kind: "Report",
    text: text(50_000),
  }));
}

async function start(lab: Lab, node: string): Promise<void> {
  await lab.start(node);
  await untilServed(lab, node);
}

/** A custom resource is served only when its objects have been read. */
async function untilServed(lab: Lab, node: string): Promise<void> {
  // A restored node has no kubeconfig until it has started.
  const read = async () => withConnection(accessTo(lab, node), (api) => api.list(reports, { limit: 1 }));
  const isServed = () => read().then(Boolean, () => false);
  if (!(await waitUntil(isServed, { timeoutMs, intervalMs: 250 }))) throw new Error(`${node} did not start`);
}

/** Lists without a limit, and discards the response. */
async function list(lab: Lab, resource: ResourceName, accept: string, minBytes: number): Promise<void> {
  const transport = httpsTransport(accessTo(lab, "n1"));
  const request = { method: "GET", path: resourcePath(resource, namespace), query: "", headers: { accept } };
  const signal = AbortSignal.timeout(timeoutMs);
  const { status, body } = await transport.handler({ ...request, body: new Uint8Array(), signal });
  let bytes = 0;
  for await (const { length } of body instanceof Uint8Array ? [body] : body) bytes += length;
  await transport.close();
  if (bytes < minBytes) throw new Error(`failed to list ${resource.plural}: ${status}, ${bytes} bytes`);
}

function deleteNamespace(lab: Lab): Promise<void> {
  return withApi(lab, async (api) => {
    await api.delete(namespaces, undefined, namespace);
    const isGone = async () =>
      !(await api.get(namespaces, undefined, namespace).catch(ignoreReasons("NotFound")));
    if (!(await waitUntil(isGone, { timeoutMs, intervalMs: 250 })))
      throw new Error("the namespace was not deleted");
  });
}

function accessTo(lab: Lab, node: string) {
  const { transport } = readKubeconfig(lab.pathOf(node, kubeconfigPath(defaultDataDir)));
  return { ...transport, endpoints: [`${lab.host(node).address}:16443`] };
}

function cellsOf({ wallMs, cpuMs, peakMb }: Usage): string[] {
  return [(wallMs / 1000).toFixed(1), (cpuMs / 1000).toFixed(1), peakMb.toFixed(0)];
}
