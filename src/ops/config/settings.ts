/**
 * The table of all settings. Each key is a config.yaml key, a flag of `trivet up` (--api-port) and an environment
 * variable (TRIVET_API_PORT). The JSON schema is generated from this table.
 */
import type { JsonObject } from "#lib/base/json.ts";
import { podFailoverSeconds } from "#kube/contracts/pod-failover.ts";
import { apiServerSettings } from "#cluster/state/settings/api-server.ts";
import { addons, customAddons, registries, runtimes } from "./entries.ts";
import { labels, taints } from "#cluster/state/settings/labels-and-taints.ts";
import type { ValuesOf } from "#kube/config-file/shapes.ts";
import { list, matching, oneOf, orEmpty, record, setting } from "#kube/config-file/shapes.ts";
import { defaultEtcdApiPort, defaultPorts, defaultSettings } from "#cluster/state/defaults.ts";
import * as value from "#cluster/state/settings/values.ts";

export type Settings = ValuesOf<typeof settings>;
export type SettingKey = keyof Settings;

export const defaultConfigPath = "/etc/trivet/config.yaml";
export const defaultVoters = 3;
export const defaultTimeoutSeconds = { ready: 120, join: 1800 };

export const settings = {
  name: setting("<name>", value.nodeName, "the node's name (default: the host name)"),
  role: setting(
    "<role>",
    oneOf("control-plane", "worker", "witness"),
    "the node's role: control-plane (default), worker or witness",
  ),
  address: setting(
    "<ip>",
    value.nodeAddress,
    "the address at which other nodes reach this node (default: from the default route)",
  ),
  "second-address": setting(
    "<ip>",
    value.nodeAddress,
    "with dual stack, the node's address in the second family (default: from the same interface)",
  ),
  mtu: setting(
    "<bytes>",
    value.mtu,
    "MTU of the network between the nodes, if lower than that of the node's interface",
  ),
  "failure-domain": setting("<name>", value.text, "the node's failure domain, such as a rack or site"),
  "api-port": setting("<port>", value.port, `port of the API server (default: ${defaultPorts.api})`),
  "peer-port": setting("<port>", value.port, `port of the datastore (default: ${defaultPorts.peer})`),
  "agent-port": setting("<port>", value.port, `port of the kubelet (default: ${defaultPorts.agent})`),
  "tls-sans": setting(
    "<names>",
    list(value.certificateName),
    "additional DNS names and addresses for the API server's certificate",
  ),
  "etcd-api": setting(
    "[port]",
    value.etcdApi,
    `serve the etcd v3 API to clients with a certificate (default port: ${defaultEtcdApiPort})`,
  ),
  "localhost-node-ports": setting("[bool]", value.yesOrNo, "also serve NodePorts on 127.0.0.1"),
  labels: setting("<labels>", labels, "labels of this node: KEY=VALUE"),
  taints: setting("<taints>", taints, "taints of this node: KEY=VALUE:EFFECT"),
  registries: setting("<yaml>", registries, "mirrors, CAs and credentials of image registries, by host"),
  "registries-file": setting("<file>", value.path, "a registries.yaml in the format of k3s"),
  runtimes: setting("<runtimes>", runtimes, "container runtimes for RuntimeClasses: HANDLER=BINARY"),
  "kubelet-config": setting(
    "<file>",
    value.path,
    "a KubeletConfiguration: reservations, eviction, shutdown, static pods",
  ),

  join: setting(
    "<hosts>",
    list(value.apiEndpoint),
    "join the cluster of these control-plane nodes instead of creating one",
  ),
  "token-file": setting(
    "<file>",
    value.path,
    "file with the pre-shared join token; on a control-plane node, the token admits nodes of any role",
  ),
  "worker-token-file": setting("<file>", value.path, "file with a pre-shared token that admits only workers"),
  timeout: setting(
    "<duration>",
    value.seconds,
    `how long to wait until the node is Ready (default: ${defaultTimeoutSeconds.ready}s), and to retry a join (default: ${defaultTimeoutSeconds.join}s)`,
  ),

  "ip-families": setting(
    "<families>",
    value.ipFamilies,
    "IP families: ipv4 (default), ipv6, or both for dual stack with the primary first",
  ),
  "cluster-cidr": setting(
    "<cidrs>",
    value.podRanges,
    `pod address ranges, one per IP family (default: ${defaultSettings.clusterCidr})`,
  ),
  "service-cidr": setting(
    "<cidrs>",
    value.serviceRanges,
    `Service address ranges, one per IP family (default: ${defaultSettings.serviceCidr})`,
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
  "wireguard-endpoint": setting(
    "<ip>",
    value.ipAddress,
    "this node's public address for WireGuard, if it differs from the node's address",
  ),
  "api-address": setting(
    "<ip>",
    value.apiAddress,
    "virtual IP for the API server: an unused address on the nodes' network",
  ),
  "load-balancer-pool": setting(
    "<ranges>",
    list(value.text),
    "addresses for Services of type LoadBalancer: FIRST-LAST or CIDRs (default: the node addresses)",
  ),
  voters: setting("<count>", oneOf(3, 5, 7), "desired number of datastore voters: 3 (default), 5 or 7"),
  "pod-failover": setting(
    "<duration>",
    value.podFailover,
    `how soon the pods of a failed node are replaced, or "off" for Kubernetes' 5 minutes (default: ${podFailoverSeconds.newClusterDefault}s)`,
  ),
  addons: setting("<names>", addons, "built-in add-ons to enable; NAME=false disables one"),
  "custom-addons": setting(
    "<sources>",
    customAddons,
    "custom add-ons to install: NAME=./DIRECTORY or NAME=CHART",
  ),
  "undo-history": setting(
    "<duration>",
    value.textOrOff,
    'how long history is kept for undelete and rollback: 12h, 30d, or "off"',
  ),
  "volume-trash": setting(
    "<duration>",
    value.textOrOff,
    'how long deleted local volumes are kept for undelete: 12h, 7d, or "off"',
  ),
  "audit-log": setting(
    "<on|off>",
    value.yesOrNo,
    "whether the default audit policy applies to nodes that have no audit settings",
  ),
  "priority-and-fairness": setting(
    "<on|off>",
    value.yesOrNo,
    "whether FlowSchemas and priority levels are enforced",
  ),
  "release-source": setting(
    "<location>",
    value.pathOrUrl,
    "directory or HTTPS URL with release packages for upgrades",
  ),

  "backup-schedule": setting("<when>", value.textOrOff, 'when backups are taken: 6h, "0 3 * * *", or "off"'),
  "backup-keep": setting(
    "<rule>",
    value.text,
    "how many backups to keep: a number, or last=4,daily=7,weekly=4,monthly=6",
  ),
  "backup-passphrase-file": setting("<file>", value.path, "file with a passphrase for encrypting backups"),
  "backup-volumes": setting("[bool]", value.yesOrNo, "include volume data in backups; needs a passphrase"),
  "backup-to": setting(
    "<location>",
    value.pathOrUrl,
    "backup destination: a directory or s3://BUCKET/PREFIX",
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

  ...apiServerSettings,

  datastore: setting(
    "<endpoints>",
    list(value.httpUrl),
    "use an external etcd as the datastore: https://HOST:2379[,...]",
  ),
  "datastore-ca": setting("<file>", value.path, "CA certificate for verifying the external etcd"),
  "datastore-cert": setting("<file>", value.path, "client certificate for the external etcd"),
  "datastore-key": setting("<file>", value.path, "client key for the external etcd"),
  "datastore-prefix": setting(
    "<prefix>",
    matching("a path such as /trivet/", /^\/([\w.-]+\/)+$/),
    "key prefix in the external etcd (default: /trivet/)",
  ),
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
