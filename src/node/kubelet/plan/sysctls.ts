/**
 * Checks which sysctls a pod may set. Safe sysctls cannot affect other pods. Unsafe sysctls must be allowed on the
 * node. Sysctls that are not namespaced are never allowed.
 */
import type { PodSpec } from "../types.ts";

/** A Node annotation equivalent to --allowed-unsafe-sysctls: comma-separated names, or prefixes that end in "*". */
export const allowedSysctlsAnnotation = "trivet.dev/allowed-unsafe-sysctls";

const safe = [
  "kernel.shm_rmid_forced",
  "net.ipv4.ip_local_port_range",
  "net.ipv4.ip_local_reserved_ports",
  "net.ipv4.ip_unprivileged_port_start",
  "net.ipv4.ping_group_range",
  "net.ipv4.tcp_fin_timeout",
  "net.ipv4.tcp_keepalive_intvl",
  "net.ipv4.tcp_keepalive_probes",
  "net.ipv4.tcp_keepalive_time",
  "net.ipv4.tcp_notsent_lowat",
  "net.ipv4.tcp_rmem",
  "net.ipv4.tcp_slow_start_after_idle",
  "net.ipv4.tcp_syncookies",
  "net.ipv4.tcp_wmem",
];
const ipcSysctls = ["kernel.sem", "kernel.shm*", "kernel.msg*", "fs.mqueue.*"];

/** Returns upstream's error if the pod sets a forbidden sysctl. `allowed` has the annotation's format. */
export function forbiddenSysctl(spec: PodSpec, allowed = ""): string | undefined {
  const patterns = [...safe, ...allowed.split(",").map((each) => normalizeSysctlName(each.trim()))];
  for (const sysctl of spec.securityContext?.sysctls ?? []) {
    const name = normalizeSysctlName(sysctl.name);
    const isNetwork = name.startsWith("net.");
    const isIpc = matches(ipcSysctls, name);
    const forbidden = `forbidden sysctl: "${name}"`;
    if (!(isNetwork || isIpc) || !matches(patterns, name)) return `${forbidden} not allowlisted`;
    if (isIpc && spec.hostIPC) return `${forbidden} not allowed with host IPC enabled`;
    if (isNetwork && spec.hostNetwork) return `${forbidden} not allowed with host Net enabled`;
  }
  return undefined;
}

/** Follows sysctl.d(5): if the first separator is a slash, dots and slashes are swapped. */
export function normalizeSysctlName(name: string): string {
  return /^[^.]*\//.test(name) ? name.replace(/[./]/g, (each) => (each === "." ? "/" : ".")) : name;
}

function matches(patterns: readonly string[], name: string): boolean {
  return patterns.some((each) => (each.endsWith("*") ? name.startsWith(each.slice(0, -1)) : each === name));
}
