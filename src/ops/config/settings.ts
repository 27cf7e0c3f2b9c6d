/**
 * The table of all settings. Each key is a config.yaml key, a flag of `trivet up` (--api-port) and an environment
 * variable (TRIVET_API_PORT). CONTRIBUTING.md explains how to add one.
 */
import type { JsonObject } from "#lib/base/json.ts";
import { podFailoverSeconds } from "#kube/contracts/pod-failover.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { type ConfigKey, expectedIn, onOff } from "#kube/contracts/config-key.ts";
import { nodeSettings } from "#cluster/state/settings/node.ts";
import { type Declaration, section, setting } from "#cluster/state/settings/setting.ts";
import { addons, customAddons, registries } from "./entries.ts";
import type { Shape, ValuesOf } from "#kube/config-file/shapes.ts";
import { list, matching, oneOf, orEmpty, record, scalar } from "#kube/config-file/shapes.ts";
import { defaultEtcdApiPort, defaultPorts, defaultSettings } from "#cluster/state/defaults.ts";
import * as value from "#cluster/state/settings/values.ts";

export type Settings = ValuesOf<typeof settings>;
export type SettingKey = keyof Settings;

export const defaultConfigPath = "/etc/trivet/config.yaml";
export const defaultTimeoutSeconds = { ready: 120, join: 1800 };

const kept = { isKept: true } as const;
const { apiAddress, loadBalancerPool } = clusterSettings;

export const settings = {
  ...section("Node", "node", "at creation", {
    name: setting("<name>", value.nodeName, "the node's name (default: the host name)"),
    role: setting(
      "<role>",
      oneOf("control-plane", "worker", "witness"),
      "the node's role: control-plane, worker or witness",
      { default: "control-plane" },
    ),
    "failure-domain": setting("<name>", value.text, "the node's failure domain, such as a rack or site"),
    "api-port": setting("<port>", value.port, "port of the API server", { default: defaultPorts.api }),
    "peer-port": setting("<port>", value.port, "port of the datastore", { default: defaultPorts.peer }),
    "agent-port": setting("<port>", value.port, "port of the kubelet", { default: defaultPorts.agent }),
  }),
  ...section("Node", "node", "at restart", {
    address: setting(
      "<ip>",
      value.nodeAddress,
      "the address at which other nodes reach this node (default: from the default route)",
      kept,
    ),
  }),
  ...section("Node", "kubelet", "immediately", {
    registries: setting("<yaml>", registries, "mirrors, CAs and credentials of image registries, by host"),
    "registries-file": setting("<file>", value.path, "a registries.yaml in the format of k3s"),
  }),

  ...section("Joining", "node", "at creation", {
    join: setting(
      "<hosts>",
      list(value.apiEndpoint),
      "join the cluster of these control-plane nodes instead of creating one",
    ),
    founders: setting(
      "<ips>",
      value.founders,
      "for machines with one configuration: create a cluster if no machine at these addresses has a node, and otherwise join it",
    ),
  }),
  ...section("Joining", "cluster", "immediately", {
    "token-file": setting(
      "<file>",
      value.path,
      "file with the pre-shared join token; on a control-plane node, the token admits nodes of any role",
    ),
    "worker-token-file": setting(
      "<file>",
      value.path,
      "file with a pre-shared token that admits only workers",
    ),
  }),
  ...section("Joining", "node", "immediately", {
    timeout: setting(
      "<duration>",
      value.seconds,
      `how long to wait until the node is Ready (default: ${defaultTimeoutSeconds.ready}s), and to retry a join (default: ${defaultTimeoutSeconds.join}s)`,
    ),
  }),

  ...section("Networking", "cluster", "at creation", {
    "ip-families": setting(
      "<families>",
      value.ipFamilies,
      "IP families: ipv4 (default), ipv6, or both for dual stack with the primary first",
    ),
    "cluster-cidr": setting(
      "<cidrs>",
      value.podRanges,
      `pod address ranges, one per IP family (default: ${defaultSettings.clusterCidr}, or another if the host uses it)`,
    ),
    "service-cidr": setting(
      "<cidrs>",
      value.serviceRanges,
      `Service address ranges, one per IP family (default: ${defaultSettings.serviceCidr}, or another if the host uses it)`,
    ),
    cni: setting(
      "<plugin>",
      oneOf("trivet", "none"),
      '"none" disables the built-in pod network, for use with Calico, Cilium, Flannel or another plugin',
    ),
    "service-proxy": setting(
      "<proxy>",
      oneOf("trivet", "none"),
      '"none" disables the built-in Service proxy, for use with kube-proxy or a replacement',
    ),
    wireguard: setting(
      "[bool]",
      value.yesOrNo,
      "encrypt all traffic between nodes, and let nodes behind NAT join",
    ),
  }),
  ...section("Networking", "cluster", "immediately", {
    "api-address": setting("<ip>", value.apiAddress, describe(apiAddress)),
    "load-balancer-pool": setting("<ranges>", list(value.text), describe(loadBalancerPool)),
  }),

  ...section("Cluster", "cluster", "immediately", {
    "cluster-name": inConfigMap("<name>", clusterSettings.clusterName),
    voters: setting("<count>", oneOf(3, 5, 7), "desired number of datastore voters: 3, 5 or 7", {
      default: 3,
    }),
    "pod-failover": setting(
      "<duration>",
      value.podFailover,
      `how soon the pods of a failed node are replaced, or "off" for Kubernetes' 5 minutes`,
      { default: podFailoverSeconds.default },
    ),
    addons: setting("<names>", addons, "built-in add-ons to enable; NAME=false disables one"),
    "custom-addons": setting(
      "<sources>",
      customAddons,
      "custom add-ons to install: NAME=./DIRECTORY or NAME=CHART",
    ),
    controllers: inConfigMap("<names>", clusterSettings.controllers),
    "undo-history": inConfigMap("<duration>", clusterSettings.undoHistory),
    "volume-trash": inConfigMap("<duration>", clusterSettings.volumeTrash),
    "volume-comparison": inConfigMap("<duration>", clusterSettings.volumeComparison),
    "reboot-window": inConfigMap("<window>", clusterSettings.rebootWindow),
  }),
  ...section("Cluster", "node", "immediately", {
    "release-source": setting(
      "<location>",
      value.pathOrUrl,
      "directory or HTTPS URL with release packages for upgrades",
    ),
  }),

  // The defaults of the kept settings could delete backups, or write them to the disk that they should protect.
  ...section("Backups", "cluster", "immediately", {
    "backup-schedule": setting(
      "<when>",
      value.textOrOff,
      'when backups are taken: 6h, "0 3 * * *", or "off"',
    ),
    "backup-keep": setting(
      "<rule>",
      value.text,
      "how many backups to keep: a number, or last=4,daily=7,weekly=4,monthly=6",
      kept,
    ),
    "backup-passphrase-file": setting(
      "<file>",
      value.path,
      "file with a passphrase for encrypting backups",
      kept,
    ),
    "backup-volumes": setting(
      "[bool]",
      value.yesOrNo,
      "include volume data in backups; needs a passphrase",
      kept,
    ),
    "backup-to": setting(
      "<location>",
      value.pathOrUrl,
      "backup destination: a directory or s3://BUCKET/PREFIX",
      kept,
    ),
    "backup-unencrypted": setting(
      "[bool]",
      value.yesOrNo,
      "allow backup-to outside this machine without a passphrase",
    ),
    "backup-s3-endpoint": setting("<url>", value.text, "the S3 server: https://HOST[:PORT]"),
    "backup-s3-region": setting("<region>", value.text, "the bucket's region"),
    "backup-s3-credentials-file": setting("<file>", value.path, "file with the S3 access key and secret key"),
    "backup-s3-ca-file": setting("<file>", value.path, "CA certificate for verifying the S3 server"),
    "backup-s3-addressing": setting(
      "<style>",
      oneOf("path", "virtual"),
      "bucket addressing style: path or virtual",
    ),
    "backup-s3-allow-http": setting("[bool]", value.yesOrNo, "allow an S3 endpoint without TLS"),
  }),

  ...section("API server", "cluster", "immediately", {
    "audit-log": inConfigMap("<on|off>", clusterSettings.auditLog),
    "priority-and-fairness": inConfigMap("<on|off>", clusterSettings.priorityAndFairness),
  }),
  ...nodeSettings,

  ...section("etcd", "control-plane", "at restart", {
    "etcd-api": setting(
      "[port]",
      value.etcdApi,
      `serve the etcd v3 API to clients with a certificate (default port: ${defaultEtcdApiPort})`,
    ),
  }),
  ...section("etcd", "cluster", "at restart", {
    datastore: setting(
      "<endpoints>",
      list(value.httpUrl),
      "use an external etcd as the datastore: https://HOST:2379[,...]",
      kept,
    ),
    "datastore-ca": setting("<file>", value.path, "CA certificate for verifying the external etcd"),
    "datastore-cert": setting("<file>", value.path, "client certificate for the external etcd"),
    "datastore-key": setting("<file>", value.path, "client key for the external etcd"),
    "datastore-prefix": setting(
      "<prefix>",
      matching("a path such as /trivet/", /^\/([\w.-]+\/)+$/),
      "key prefix in the external etcd",
      { default: "/trivet/" },
    ),
  }),
};

export const settingKeys = Object.keys(settings) as SettingKey[];
export const identityKeys = [
  "name",
  "address",
  "failure-domain",
  "api-port",
  "peer-port",
  "agent-port",
] as const;
export const datastoreKeys = settingKeys.filter((key) => key.startsWith("datastore"));

export function envVariableOf(key: SettingKey): string {
  return `TRIVET_${key.toUpperCase().replaceAll("-", "_")}`;
}

export function configSchema(): JsonObject {
  return {
    $schema: "http://json-schema.org/draft-07/schema#",
    title: `Trivet's ${defaultConfigPath}`,
    ...orEmpty(record(settings).schema),
  };
}

/** The setting is kept, because a return to its default may delete data. */
function inConfigMap<T>(argument: string, configKey: ConfigKey<T>): Declaration<NonNullable<T>> {
  return setting(argument, shapeOf(configKey), describe(configKey), { ...kept, configKey });
}

/** Also accepts YAML's spellings of "on" and "off". */
export function shapeOf<T>({ type }: ConfigKey<T>): Shape<NonNullable<T>> {
  if (Object.is(type, onOff)) return value.yesOrNo as Shape<NonNullable<T>>;
  return scalar(expectedIn(type), value.text.schema, (text, context) =>
    type.parse(value.textOrOff.read(text, context)),
  );
}

function describe({ description, type, default: value }: ConfigKey): string {
  const preset = value ? `; default: ${type.format(value)}` : "";
  return `${description.replace(/^./, (first) => first.toLowerCase())} (${type.expected}${preset})`;
}
