/** The order of versions: Trivet's, glibc's and Kubernetes'. */

/** Negative when `a` is the older. A pre-release comes before its release. */
export function compareVersions(a: string, b: string): number {
  const [releaseA = "", preA] = a.split("-");
  const [releaseB = "", preB] = b.split("-");
  if (releaseA !== releaseB) return compareDotted(releaseA, releaseB);
  if (preA === undefined || preB === undefined)
    return Number(preA === undefined) - Number(preB === undefined);
  return compareDotted(preA, preB);
}

/** 32 for "1.32.13" and for "v1.32.13+trivet.0.2.0". */
export function minorOf(version: string): number {
  return Number(version.split(".")[1]);
}

function compareDotted(a: string, b: string): number {
  return a.localeCompare(b, "en", { numeric: true });
}
