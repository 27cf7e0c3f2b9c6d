/** Identifies the ClusterTrustBundle in which the leader publishes the CA certificates of the API server. */

export const servingSignerName = "kubernetes.io/kube-apiserver-serving";
/** A digest of the content follows. */
export const servingBundlePrefix = "kubernetes.io:kube-apiserver-serving:";
