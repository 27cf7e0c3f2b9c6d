/** The ConfigMaps that hold cluster-wide settings, and the keys that several packages read. */

export const settingsNamespace = "kube-system";
export const settingsName = "trivet-settings";

/** The virtual IP of the API, which a healthy control-plane node holds. */
export const apiAddressKey = "apiAddress";

/** "on" if FlowSchemas and priority levels are enforced. */
export const flowControlKey = "priority-and-fairness";

/** "on" if the ingress applies the rules of ingress-nginx that admit requests which release 0.2.0 rejected. */
export const nginxRulesKey = "ingress-nginx-rules";

/** The time zone of CronJobs without `spec.timeZone`. Without this key, they use UTC. */
export const cronJobTimeZoneKey = "cronjob-time-zone";

/** Returns the command that changes a setting, for messages. */
export function commandToSet(key: string, value: string): string {
  return `kubectl -n ${settingsNamespace} patch configmap ${settingsName} -p '${JSON.stringify({ data: { [key]: value } })}'`;
}

/** The ConfigMap that configures the cluster's DNS, which every node may read. */
export const dnsSettingsNamespace = "kube-system";
export const dnsSettingsName = "kube-dns";

/** k3s' ConfigMap of CoreDNS directives. It applies if the key is "on", because releases before 0.4.0 ignored it. */
export const customDnsName = "coredns-custom";
export const customDnsKey = "coredns-custom";
export const customDnsDisabled = `all keys are ignored in this cluster; to apply them, run: ${commandToSet(customDnsKey, "on")}`;

/** The ConfigMap that has a key for each enabled add-on. */
export const addonsNamespace = "kube-system";
export const addonsName = "trivet-addons";
export const enabledValue = "enabled";
