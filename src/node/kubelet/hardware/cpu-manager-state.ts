/**
 * Announces the CPU manager's policy in `cpu_manager_state`, where KubeVirt reads it. Upstream's kubelet keeps its
 * checkpoint in that file, so a file with any other field belongs to another kubelet, and is left unchanged.
 */
import { join } from "node:path";
import { readIfExists, removeDurably, writeFileAtomicSync } from "#lib/host/files.ts";

export function cpuManagerStatePath(kubeletDir: string): string {
  return join(kubeletDir, "cpu_manager_state");
}

export function hasForeignCpuManagerState(kubeletDir: string): boolean {
  const text = readIfExists(cpuManagerStatePath(kubeletDir));
  return text !== undefined && !/^\{"policyName":"\w+"\}$/.test(text);
}

export function writeCpuManagerState(kubeletDir: string, policyName: string): void {
  const [path, text] = [cpuManagerStatePath(kubeletDir), JSON.stringify({ policyName })];
  if (readIfExists(path) !== text && !hasForeignCpuManagerState(kubeletDir)) writeFileAtomicSync(path, text);
}

export function removeCpuManagerState(kubeletDir: string): void {
  if (!hasForeignCpuManagerState(kubeletDir)) removeDurably(cpuManagerStatePath(kubeletDir));
}
