/** Records which containerd wrote the state of a node that kept no such record. Those nodes preferred the archive's. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { bundledRuntimeDir } from "#lib/host/paths.ts";
import { run } from "#lib/host/subprocess.ts";
import { readRecord, recordChoice, versionIn } from "./choice.ts";

export async function recordEarlierChoice(dir: string): Promise<void> {
  if (!existsSync(join(dir, "root")) || (await readRecord(dir)) !== undefined) return;
  // The log was never rotated, so it is searched outside this process.
  const script = `grep -as '^time="[^"]*" level=info msg="starting containerd"' "$0" | tail -n 1`;
  const line = await run("/bin/sh", ["-c", script, join(dir, "containerd.log")], { timeoutMs: 600_000 });
  const source = bundledRuntimeDir() === undefined ? "host" : "archive";
  await recordChoice(dir, { source, version: versionIn(line.split(" version=")[1] ?? "") });
}
