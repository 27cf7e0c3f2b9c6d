/** Reads the sysctls that the host sets at boot (see sysctl.d(5)). */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";

import { readIfExists } from "#lib/host/files.ts";

/** A file hides those with the same name in the directories before it. */
const directories = ["lib", "usr/lib", "usr/local/lib", "run", "etc"].map((each) => `${each}/sysctl.d`);

/** Returns the last value that the files assign to any of the keys, such as `net.ipv4.ip_forward`. */
export function configuredSysctl(keys: readonly string[], root = "/"): string | undefined {
  const pathsByName = new Map<string, string>();
  for (const directory of directories.map((each) => join(root, each)).filter((each) => existsSync(each)))
    for (const entry of readdirSync(directory, { withFileTypes: true }))
      if (entry.name.endsWith(".conf") && !entry.isDirectory())
        pathsByName.set(entry.name, join(directory, entry.name));
  const paths = [...pathsByName.keys()].sort().map((name) => pathsByName.get(name)!);
  return [...paths, join(root, "etc/sysctl.conf")]
    .flatMap((path) => [...(readIfExists(path) ?? "").matchAll(/^[ \t]*-?([\w./]+)[ \t]*=[ \t]*(\S+)/gm)])
    .findLast(([, key]) => keys.includes(key!.replaceAll("/", ".")))?.[2];
}
