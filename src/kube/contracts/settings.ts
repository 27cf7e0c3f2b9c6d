/** Names the objects that hold cluster-wide settings. They share one namespace. */

export const settingsNamespace = "kube-system";
export const settingsName = "trivet-settings";

/** The ConfigMap that configures the cluster's DNS, which every node may read. */
export const dnsSettingsName = "kube-dns";

/** k3s' ConfigMap of CoreDNS directives. */
export const customDnsName = "coredns-custom";

/** The ConfigMap that has a key for each enabled add-on. */
export const addonsName = "trivet-addons";
export const enabledValue = "enabled";

/** On kube-public/cluster-info: the SHA-256 of the kubeconfig that Trivet last wrote there. */
export const publishedDigestAnnotation = "trivet.dev/published-digest";
