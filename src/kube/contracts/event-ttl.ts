/** How long an event is stored after its last write. It is the default of kube-apiserver's --event-ttl. */
export const eventTtlMs = 3600_000;
