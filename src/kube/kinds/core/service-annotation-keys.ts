/** Kubernetes' Service annotations that both validation and the nodes read. */
export const sourceRangesKey = "service.beta.kubernetes.io/load-balancer-source-ranges";
