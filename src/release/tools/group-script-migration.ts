/** The group's script of earlier releases printed the administrator's kubeconfig itself. */
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { isOnReadOnlyMount } from "#lib/host/paths.ts";
import { groupScriptPath, isGroupEnabled } from "./group.ts";

export function removeKubeconfigShortcut(): void {
  if (process.getuid?.() !== 0 || !isGroupEnabled() || isOnReadOnlyMount(groupScriptPath)) return;
  const text = readIfExists(groupScriptPath) ?? "";
  const current = text.replace(/^# Each "trivet kubectl".*\n.*\/kubeconfig".*\n/m, "");
  if (current !== text) writeFileAtomicSync(groupScriptPath, current, { mode: 0o755, directoryMode: 0o755 });
}
