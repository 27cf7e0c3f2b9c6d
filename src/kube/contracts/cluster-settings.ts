/** Declares the keys of the ConfigMap kube-system/trivet-settings. A setting without a key has its default. */
import { succeeds } from "#lib/base/errors.ts";
import { parseRanges } from "#kube/kinds/ip-ranges.ts";
import { formatCidr, formatIp, parseCidr, parseIp } from "#kube/kinds/ip.ts";
import { isTimeZone } from "#kube/kinds/time-zone.ts";
import { parseDurationMs } from "#lib/base/duration.ts";
import { errorsFor, onOff, textType, valueIn } from "./config-key.ts";
import type { ConfigData, ConfigKey, ConfigMapRules } from "./config-key.ts";
import { controllerNames, isControllerSelection, selectionWarnings } from "./controller-selection.ts";
import { describeFormerKey, formerProtections, removedKeys, renamedTo } from "./former-settings.ts";
import { parseWindow } from "./maintenance-window.ts";
import { isValidPodFailover, podFailoverSeconds } from "./pod-failover.ts";

const onByDefault = { type: onOff, default: true };

export const clusterSettings = {
  auditLog: setting<boolean>({
    key: "audit-log",
    description: "Applies the default audit policy on nodes without audit flags",
    ...onByDefault,
  }),
  priorityAndFairness: setting<boolean>({
    key: "priority-and-fairness",
    description: "Enforces FlowSchemas and priority levels",
    ...onByDefault,
  }),
  privateImages: setting<boolean>({
    key: "private-images",
    description: "Requires pull credentials for a private image even if it is already on the node",
    ...onByDefault,
  }),
  vxlanFilter: setting<boolean>({
    key: "vxlan-filter",
    description: "Accepts the pod network's VXLAN packets only from the addresses of current nodes",
    ...onByDefault,
  }),
  directRouting: setting<string | undefined>({
    key: "direct-routing",
    description: "The networks outside the cluster that may route to pod IPs and cluster IPs; none if unset",
    type: { expected: "CIDRs, separated by commas", parse: canonicalCidrs, format: String },
    default: undefined,
  }),
  volumeTrash: setting<string>({
    key: "volume-trash",
    description: "How long nodes keep the data of deleted local volumes",
    type: textType(
      'a duration from 1s to 365d, such as 12h or 7d, or "off"',
      (text) => text === "off" || (retentionMs(text) >= 1000 && retentionMs(text) <= retentionMs("365d")),
    ),
    default: "24h",
  }),
  volumeComparison: setting<string>({
    key: "volume-comparison",
    description: "How often the two copies of each replicated volume are compared",
    type: textType(
      '1h or more, such as 7d, or "off"',
      (text) => text === "off" || retentionMs(text) >= 3_600_000,
    ),
    default: "30d",
  }),
  volumeWriteThrough: setting<boolean>({
    key: "volume-write-through",
    description: "Makes new replicated volumes flush each write, unless their class sets writeThrough",
    ...onByDefault,
  }),
  undoHistory: setting<string>({
    key: "undo-history",
    description: "How long changes can be undone",
    type: textType(
      '10m or more, such as 12h or 30d, or "off"',
      (text) => text === "off" || (/^(\d+(\.\d+)?[dhms])+$/.test(text) && retentionMs(text) >= 600_000),
    ),
    default: "7d",
  }),
  dailyBackups: setting<boolean>({
    key: "daily-backups",
    description: "Keeps three daily backups on each control-plane node, unless backups are scheduled",
    ...onByDefault,
  }),
  rebootWindow: setting<string>({
    key: "reboot-window",
    description: "When the cluster reboots the nodes whose operating system asks for it",
    type: textType(
      '"[DAYS] HH:MM-HH:MM [ZONE]", such as "Sat,Sun 02:00-05:00 Europe/Berlin", or "off"',
      (text) => text === "off" || parseWindow(text) !== undefined,
    ),
    default: "off",
  }),
  podFailover: setting<number | "off">({
    key: "pod-failover",
    description: "How soon the pods of a failed node run elsewhere",
    type: {
      expected: `whole seconds from ${podFailoverSeconds.min}s to ${podFailoverSeconds.max / 3600}h, such as 20s or 2m, or "off" for Kubernetes' 5 minutes`,
      parse(text) {
        const seconds = /^\d+$/.test(text) ? Number(text) : retentionMs(text) / 1000;
        return text === "off" ? text : isValidPodFailover(seconds) ? seconds : undefined;
      },
      format: (time) => (time === "off" ? time : `${time}s`),
    },
    default: podFailoverSeconds.default,
  }),
  apiAddress: setting<string | undefined>({
    key: "api-address",
    description: "The virtual IP of the API, which a healthy control-plane node holds",
    type: { expected: "an IP address", parse: canonicalIp, format: String },
    default: undefined,
  }),
  loadBalancerPool: setting<string | undefined>({
    key: "load-balancer-pool",
    description: "The addresses of LoadBalancer Services; the nodes' own if unset",
    type: textType("routable addresses, CIDRs or FIRST-LAST ranges, separated by commas", (text) =>
      succeeds(() => parseRanges(text)),
    ),
    default: undefined,
  }),
  cronJobTimeZone: setting<string | undefined>({
    key: "cronjob-time-zone",
    description: "The time zone of CronJobs without spec.timeZone; the first one stores the host's zone",
    type: textType("a time zone such as Europe/Berlin", isTimeZone),
    default: undefined,
  }),
  clusterName: setting<string | undefined>({
    key: "cluster-name",
    description: "The NAME in the kubeconfig context USER@trivet-NAME; generated if unset",
    // Labs have the contexts trivet-lab and trivet-lab-NAME.
    type: textType('up to 40 lowercase letters, digits and "-", other than auto, lab and lab-*', (text) =>
      /^(?!auto$|lab$|lab-)[a-z\d]([a-z\d-]{0,38}[a-z\d])?$/.test(text),
    ),
    default: undefined,
  }),
  controllers: setting<string>({
    key: "controllers",
    description: "Which of Kubernetes' controllers run, including the scheduler",
    type: {
      ...textType('"*", NAME and -NAME, separated by commas', isControllerSelection),
      choices: controllerNames,
    },
    default: "*",
  }),
};

const all: ConfigKey[] = Object.values(clusterSettings);

/** `isUpgrading` reports whether a node runs the previous release or can return to it. */
export function settingsRules(isUpgrading: () => boolean): ConfigMapRules {
  return {
    errorsOf(key, text) {
      const name = renamedTo(key) ?? key;
      return removedKeys.includes(key) ? [] : errorsFor(all.find((each) => each.key === name)?.type, text);
    },
    warningsOf(data) {
      const obsolete = Object.keys(data).flatMap((key) => describeFormerKey(key) ?? []);
      const warnings = selectionWarnings(valueIn(data, clusterSettings.controllers));
      return obsolete.length === 0 || isUpgrading()
        ? warnings
        : [...warnings, `obsolete keys: ${obsolete.join("; ")}`];
    },
    keptKeys: (stored) => keptKeys(stored, isUpgrading()),
    effectOfDeletion(stored) {
      const changed = all.filter((each) => valueIn(stored, each) !== each.default).map(({ key }) => key);
      const lost = new Set([...changed, ...keptKeys(stored, isUpgrading())]);
      return lost.size === 0 ? undefined : `reset ${[...lost].join(", ")}`;
    },
  };
}

/** Returns the keys whose removal would delete data, move schedules, or turn a protection off on an older node. */
function keptKeys(stored: ConfigData, isUpgrading: boolean): string[] {
  const { volumeTrash, undoHistory, cronJobTimeZone } = clusterSettings;
  const longer = [volumeTrash, undoHistory].filter(
    (each) => retentionMs(valueIn(stored, each)) > retentionMs(each.default),
  );
  const needed = isUpgrading ? formerProtections.filter((key) => stored[key] !== "off") : [];
  const keys = new Set([...[...longer, cronJobTimeZone].map(({ key }) => key), ...needed]);
  return [...keys].filter((key) => key in stored);
}

/** Returns the command that changes a setting, for messages. */
export function commandToSet<T>({ key, type }: ConfigKey<T>, value: NonNullable<T>): string {
  return `trivet settings set ${key}=${type.format(value)}`;
}

/** Converts the value of a duration setting, such as `volumeTrash`. Returns 0 for "off". */
export function retentionMs(text: string): number {
  return parseDurationMs(text) ?? 0;
}

function setting<T>(declared: ConfigKey<T>): ConfigKey<T> {
  return declared;
}

function canonicalCidrs(text: string): string | undefined {
  const cidrs = text.split(",").map((each) => parseCidr(each.trim()));
  return cidrs.every((each) => each !== undefined) ? cidrs.map(formatCidr).join() : undefined;
}

function canonicalIp(text: string): string | undefined {
  const ip = parseIp(text);
  return ip && formatIp(ip);
}
