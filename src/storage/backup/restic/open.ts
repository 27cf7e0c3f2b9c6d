/** Points restic at a folder of a backup destination. Secrets are passed only in its environment. */
import { statfsSync, statSync } from "node:fs";
import { mkdtempDisposable, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { flock } from "#lib/host/flock.ts";
import { hostEnvironment } from "#lib/http/host-environment.ts";
import { openStorage } from "#ops/backup/destination.ts";
import { withPinnedDirectory } from "#ops/backup/pinned-directory.ts";
import type { Bucket, Destination } from "#ops/backup/policy.ts";
import { destinationLocation } from "#ops/backup/policy.ts";
import { nodeReservedBytes } from "#storage/local/plan/placement.ts";
import { ensureRestic } from "./binary.ts";
import { Repository } from "./repository.ts";
import type { ResticCommand } from "./repository.ts";

export interface RepositoryAccess {
  dataDir: string;
  destination: Destination;
  /** The folder in the destination. */
  repository: string;
  passphrase: string;
  report: (progress: string) => void;
  signal?: AbortSignal | undefined;
}

/** The host's own RESTIC_* and AWS_* variables must not redirect a backup. */
const inheritedVariables = /^(PATH|TMPDIR|SSL_CERT_(FILE|DIR)|(HTTPS?|NO)_PROXY)$/i;

/** "write" creates a missing repository. Writers to a directory take turns, because nodes may share it. */
export async function withRepository<T>(
  access: RepositoryAccess,
  mode: "read" | "write",
  use: (repository: Repository) => Promise<T>,
): Promise<T> {
  const { dataDir, passphrase, report, signal } = access;
  const folder = folderOf(access);
  const location = repositoryLocation(access);
  if (mode === "read") await requireRepository(access);
  const binary = await ensureRestic(dataDir, report, signal);

  async function open(target: Pick<ResticCommand, "flags" | "env" | "cwd" | "checkSpace">): Promise<T> {
    const inherited = Object.entries(hostEnvironment()).filter(([name]) => inheritedVariables.test(name));
    const env = { ...Object.fromEntries(inherited), ...target.env, RESTIC_PASSWORD: passphrase };
    const repository = new Repository({ ...target, binary, env, location, report, signal });
    if (mode === "write" && !(await repositoryExists(access))) await repository.initialize();
    return use(repository);
  }

  if (folder.type === "directory")
    return withPinnedDirectory(location, { create: mode === "write" }, async (cwd) => {
      const target = {
        cwd,
        flags: ["--repo=."],
        env: {},
        checkSpace: () => requireNodeReserve(cwd, dataDir),
      };
      await using _ = mode === "read" ? undefined : await flock(join(cwd, "trivet.lock"), { signal });
      return await open(target);
    });
  const { flags, env } = bucketOptions(folder, location);
  if (folder.ca === undefined) return open({ flags, env });
  await using temporary = await mkdtempDisposable(join(tmpdir(), "trivet-restic-"));
  const caFile = join(temporary.path, "ca.crt");
  await writeFile(caFile, folder.ca);
  return await open({ flags: [...flags, `--cacert=${caFile}`], env });
}

export async function requireRepository(access: Folder & Pick<RepositoryAccess, "signal">): Promise<void> {
  if (!(await repositoryExists(access)))
    throw new Error(
      `the restic repository ${repositoryLocation(access)} is missing, or has lost its file "config"`,
    );
}

async function repositoryExists(access: Folder & Pick<RepositoryAccess, "signal">): Promise<boolean> {
  const files = await openStorage(folderOf(access), access.dataDir, access.signal).list();
  return files.some(({ file }) => file === "config");
}

type Folder = Pick<RepositoryAccess, "dataDir" | "destination" | "repository">;

/** Returns the value for restic's --repo. It contains no credentials. */
export function repositoryLocation(access: Folder): string {
  const folder = folderOf(access);
  if (folder.type === "directory") return destinationLocation(folder, access.dataDir);
  const path = folder.prefix.slice(0, -1).split("/").map(encodeURIComponent).join("/");
  return `s3:${folder.endpoint}/${folder.bucket}/${path}`;
}

function folderOf({ dataDir, destination, repository }: Folder): Destination {
  return destination.type === "s3"
    ? { ...destination, prefix: `${destination.prefix}${repository}/` }
    : { type: "directory", path: join(destinationLocation(destination, dataDir), repository) };
}

function bucketOptions(
  { region, addressing, credentials }: Bucket,
  location: string,
): Pick<ResticCommand, "flags" | "env"> {
  return {
    flags: [
      `--repo=${location}`,
      `--option=s3.region=${region}`,
      `--option=s3.bucket-lookup=${addressing === "virtual" ? "dns" : "path"}`,
    ],
    env: {
      AWS_ACCESS_KEY_ID: credentials.accessKeyId,
      AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
      AWS_SESSION_TOKEN: credentials.sessionToken,
    },
  };
}

/** Like volumes, their backups leave part of the node's own disk to the datastore and images. */
function requireNodeReserve(directory: string, dataDir: string): void {
  const { bsize, blocks, bavail } = statfsSync(directory);
  const isNodeDisk = statSync(directory).dev === statSync(dataDir).dev;
  if (bavail * bsize < nodeReservedBytes({ isNodeDisk, totalBytes: blocks * bsize }))
    throw new Error("the backup directory is on the node's own disk, which is nearly full");
}
