/** Reads the files with which a distribution is configured on one of its nodes. */
import { runOn } from "./host.ts";
import type { Host } from "./host.ts";

const script = String.raw`for path in $0; do
  [ ! -f "$path" ] || { printf '%s\0' "$path"; head -c 1M "$path" | tr -d '\0'; printf '\0'; }
done`;

/** Returns the text of each file that matches one of the shell patterns, by its path. */
export async function readFiles(host: Host, patterns: readonly string[]): Promise<Map<string, string>> {
  const output = await runOn(host, ["sh", "-c", script, patterns.join(" ")]);
  return new Map(output.matchAll(/([^\0]*)\0([^\0]*)\0/g).map(([, path = "", text = ""]) => [path, text]));
}

/** Returns undefined unless /etc/localtime is a link into the time zone database. */
export async function readTimeZone(host: Host): Promise<string | undefined> {
  const target = await runOn(host, ["sh", "-c", "readlink /etc/localtime || true"]);
  return /zoneinfo\/(.+)/.exec(target)?.[1]?.replace("Etc/UTC", "UTC");
}
