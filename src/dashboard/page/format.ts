/** Formats numbers, times and states for display in the dashboard. */

/** The CSS class of a status: healthy, in progress or degraded, failed, or neutral. */
export type Tone = "good" | "busy" | "bad" | "idle";

export function formatBytes(bytes: number): string {
  const exponent = Math.min(4, Math.max(0, Math.floor(Math.log2(bytes || 1) / 10)));
  return `${formatNumber(bytes / 1024 ** exponent)} ${["B", "KiB", "MiB", "GiB", "TiB"][exponent]}`;
}

/** Formats CPU in Kubernetes' notation, such as "250m" or "1.5". */
export function formatCores(cores: number): string {
  return cores > 0 && cores < 1 ? `${formatNumber(cores * 1000)}m` : formatNumber(cores);
}

export function formatNumber(value: number): string {
  return String(value >= 100 ? Math.round(value) : Number(value.toPrecision(value >= 1 ? 3 : 2)));
}

export function formatTime(timeMs: number): string {
  const isToday = new Date(timeMs).toDateString() === new Date().toDateString();
  return new Date(timeMs).toLocaleString("en-GB", {
    timeStyle: "medium",
    ...(!isToday && { dateStyle: "medium" }),
  });
}

/** Returns the colour class for a status such as "Running", or undefined if the status does not indicate health. */
export function toneOf(state: string): Tone | undefined {
  if (/^(Running|Ready|Active|Bound|Available|Complete|Healthy|True)$/.test(state)) return "good";
  if (/^(Completed|Succeeded|Normal|Released|Suspended)$/.test(state)) return "idle";
  if (/Err|BackOff|Fail|NotReady|Unknown|Evicted|OOM|Lost|Invalid|Unavailable/.test(state)) return "bad";
  if (/Pending|Creating|Init|Terminating|Scheduling|Warning|Degraded|Rebuilding|Verifying/.test(state))
    return "busy";
  return undefined;
}
