/** Locates the records of NFS servers and mounts. Like them, the records outlive the node's process but not a reboot. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { sha256 } from "#node/volumes/layout.ts";

/** Nodes with different data directories may share a host. */
export function runDirectoryOf(packageDir: string): string {
  return `/run/trivet-nfs-${sha256(packageDir).slice(0, 8)}`;
}

/** A record is a directory that is named after the volume's id, and a server's minor number or a mount's port. */
export function recordPath(runDir: string, kind: "server" | "mount", id: string, number: number): string {
  return join(runDir, `${kind}@${id}@${number}`);
}

/** Returns the numbers by volume id. It does not access the directories, which may be mount points that hang. */
export function listRecords(runDir: string, kind: "server" | "mount"): Map<string, number> {
  const records = (existsSync(runDir) ? readdirSync(runDir) : []).map((name) => name.split("@"));
  return new Map(
    records.filter(([each]) => each === kind).map(([, id = "", number]) => [id, Number(number)]),
  );
}

export function hasRecords(runDir: string): boolean {
  return existsSync(runDir) && readdirSync(runDir).length > 0;
}
