/** Applies the arguments of MicroK8s' add-ons, and reads the add-ons' state under MicroK8s' names. */
import type { OperationContext } from "#lib/async/progress.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { readSetting } from "#kube/client/cluster-settings.ts";
import type { ResourceName } from "#kube/client/types.ts";
import { dnsSettingsName } from "#kube/contracts/settings.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { configMaps, ingresses } from "#kube/kinds/resources.ts";
import { listAddons } from "#ops/admin-client/addons.ts";
import type { ListedAddon } from "#ops/admin-client/addons.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import { poolSetting, setPool } from "#ops/setup/addresses/pool.ts";
import type { Chart } from "./addon-charts.ts";
import { equivalents, splitAddonWord } from "./addon-names.ts";
import type { AddonRequest } from "./addon-names.ts";

export interface AddonStatus {
  name: string;
  description: string;
  status: "enabled" | "disabled";
}

/** Lists only the add-ons that Trivet has, because configuration tools enable whatever is listed as disabled. */
export async function readAddonStatuses(dataDir: string): Promise<AddonStatus[]> {
  const enabled = (await listAddons(dataDir)).flatMap((each) => (each.enabled ? each.name : []));
  // The load balancer is on by default. Those tools would never set its pool if metallb already counted as enabled.
  const hasPool =
    (await withAdminClient(dataDir, (client) => readSetting(client, clusterSettings.loadBalancerPool))) !==
    undefined;
  return Array.from(equivalents, ([name, equivalent]) => {
    const isEnabled =
      partsOf(dataDir, equivalent).every((each) => enabled.includes(each)) && (name !== "metallb" || hasPool);
    return { name, description: equivalent.description, status: isEnabled ? "enabled" : "disabled" };
  });
}

/** Accepts the names of both distributions; `dialect` decides for those that they share. Unknown names are disabled. */
export async function readAddonStatus(
  dataDir: string,
  word: string,
  dialect: "trivet" | "microk8s",
): Promise<AddonStatus["status"]> {
  const name = splitAddonWord(word)?.name ?? word;
  const own = (await listAddons(dataDir)).find((each) => each.name === name);
  const isOwn = own !== undefined && (own.origin !== undefined || (dialect === "trivet" && word === name));
  const translated = isOwn
    ? undefined
    : (await readAddonStatuses(dataDir)).find((each) => each.name === name);
  return translated?.status ?? (own?.enabled ? "enabled" : "disabled");
}

export async function applyAddonSettings(
  dataDir: string,
  { pool, nameservers, defaultCertificate }: AddonRequest,
  warn: (text: string) => void,
): Promise<void> {
  if (pool !== undefined) await setPool(dataDir, pool, warn);
  if (nameservers !== undefined)
    await apply(dataDir, configMaps, {
      apiVersion: "v1",
      kind: "ConfigMap",
      metadata: { namespace: "kube-system", name: dnsSettingsName },
      data: nameservers.length === 0 ? {} : { upstreamNameservers: JSON.stringify(nameservers) },
    });
  // An Ingress without hosts provides the default certificate.
  if (defaultCertificate !== undefined)
    await apply(dataDir, ingresses, {
      apiVersion: "networking.k8s.io/v1",
      kind: "Ingress",
      metadata: { namespace: defaultCertificate.namespace, name: "trivet-default-certificate" },
      spec: { ingressClassName: "trivet", tls: [{ secretName: defaultCertificate.name }], rules: [{}] },
    });
}

export async function toggleCharts(
  context: OperationContext,
  dataDir: string,
  verb: "enable" | "disable",
  { charts }: AddonRequest,
  options: { timeoutMs: number; hooks: boolean },
): Promise<void> {
  if (charts === undefined) return;
  if (verb === "disable") {
    const { disableCustomAddon } = await import("#addons/installer/disable.ts");
    for (const { name } of charts(dataDir).toReversed())
      await disableCustomAddon(context, dataDir, name, options);
    return;
  }
  const { planCustomAddon } = await import("#addons/installer/enable.ts");
  for (const chart of missingCharts(charts(dataDir), await listAddons(dataDir))) {
    context.progress.line(`installing the chart ${chart.source} ${chart.version} from ${chart.repo} ...`);
    const plan = await planCustomAddon(context, dataDir, { ...chart, hooks: options.hooks });
    await plan.apply(options.timeoutMs);
  }
}

/** An enabled chart is never installed again, because the user may have changed its version or values. */
export function missingCharts(charts: readonly Chart[], addons: readonly ListedAddon[]): Chart[] {
  return charts.filter((chart) => {
    const installed = addons.find(({ name, enabled }) => enabled && name === chart.name);
    if (installed?.running === false)
      throw new Error(
        `the add-on "${chart.name}" is enabled, but ${installed.error ? `failing: ${installed.error}` : "still being applied"}; ` +
          `follow it with "trivet status", or run "trivet disable ${chart.name}" to start over`,
      );
    return installed === undefined;
  });
}

/** Returns the lines that tell the user what a request has done in Trivet's terms. */
export async function describeRequest(
  dataDir: string,
  verb: "enable" | "disable",
  request: AddonRequest,
): Promise<string[]> {
  const { name, nameservers, note } = request;
  if (!equivalents.has(name)) return [`Addon ${name} is already disabled`];
  const parts = partsOf(dataDir, request);
  const state =
    parts.length > 0
      ? `is ${verb}d: Trivet provides it as ${parts.join(parts.length > 2 ? ", " : " and ")}`
      : `${verb === "enable" ? "is already" : "stays"} enabled: it is built into Trivet`;
  const details = [
    note,
    nameservers?.length ? `external names are resolved by ${nameservers.join(", ")}` : undefined,
    name === "metallb" && verb === "enable" ? await poolSetting.describe(dataDir) : undefined,
  ];
  return [`Addon core/${name} ${state}`, ...details.flatMap((each) => (each ? `  ${each}` : []))];
}

/** Returns the names of Trivet's built-in and custom add-ons that make up one of MicroK8s'. */
function partsOf(dataDir: string, { addons, charts }: Pick<AddonRequest, "addons" | "charts">): string[] {
  return [...addons, ...(charts?.(dataDir) ?? []).map(({ name }) => name)];
}

/** Server-side apply leaves alone the fields that the administrator has set. */
async function apply(dataDir: string, resource: ResourceName, object: KubeObject): Promise<void> {
  const { namespace, name = "" } = object.metadata;
  await withAdminClient(dataDir, (client) =>
    client.patch(resource, namespace, name, "apply", object, {
      fieldManager: "trivet-microk8s",
      force: true,
    }),
  );
}
