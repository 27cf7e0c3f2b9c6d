/** Moves TLS keys, password files and routing tables from the node's disk to the tmpfs. A running nginx keeps its paths. */
import * as fs from "node:fs";
import { basename, join } from "node:path";
import { proxyUid } from "#kube/contracts/policy-aliases.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { isInMemory, mountSecretFiles } from "./secret-files.ts";

export async function moveSecretFiles(
  dir: string,
  logger: Logger,
  tmpfs = { isInMemory, mount: mountSecretFiles },
): Promise<void> {
  const files = join(dir, "files");
  if (!fs.existsSync(files)) return;
  const tables = fs.globSync("table-*", { cwd: dir });
  const onDisk = [...tables, ...(tmpfs.isInMemory(files) ? [] : fs.globSync("files/*", { cwd: dir }))]
    .map((name) => ({ name, stats: fs.lstatSync(join(dir, name)) }))
    .filter(({ stats }) => stats.isFile())
    .map((each) => ({ ...each, content: fs.readFileSync(join(dir, each.name)) }));
  if (onDisk.length === 0) return;
  // The mount would hide the files, so they are deleted first. The proxy writes them again when it gets its next table.
  for (const { name } of onDisk) fs.rmSync(join(dir, name));
  try {
    await tmpfs.mount(dir, proxyUid);
  } catch (error) {
    return logger.warn("failed to keep the ingress proxy's files in memory", { error: errorMessage(error) });
  }
  for (const { name, stats, content } of onDisk) {
    const path = join(files, basename(name));
    fs.writeFileSync(path, content, { mode: stats.mode });
    fs.chownSync(path, stats.uid, stats.gid);
    if (tables.includes(name)) fs.symlinkSync(`files/${name}`, join(dir, name));
  }
}
