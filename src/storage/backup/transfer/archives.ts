/**
 * Converts between a volume and a byte stream: a tar archive for a file system, and the raw content for a block volume.
 * GNU tar descends by file descriptors, so a pod cannot redirect it with a symbolic link.
 */
import { feedProcess, hasExitCode, run, streamOutput } from "#lib/host/subprocess.ts";
import type { VolumeInfo } from "#storage/local/plan/calls.ts";

/**
 * ACLs travel as extended attributes, because --acls stores user names, which differ between hosts. xfs lists each ACL a
 * second time as trusted.SGI_ACL_*.
 */
const metadataFlags = [
  "--numeric-owner",
  "--xattrs",
  "--xattrs-include=*",
  "--xattrs-exclude=trusted.SGI_ACL_*",
];
/** Unchanged files must yield the same bytes each time, or restic would store them again. */
const reproducibleFlags = [
  "--sort=name",
  "--pax-option=exthdr.name=%d/PaxHeaders/%f,delete=atime,delete=ctime",
];
/** tar's exit code if files changed or vanished while it read them. */
const filesChangedExitCode = 1;

export function readDisk(path: string): AsyncIterable<Uint8Array> {
  // Without fullblock, the dd of uutils silently drops the rest of a block after a short write.
  return streamOutput("dd", [`if=${path}`, "bs=1M", "iflag=fullblock", "status=none"]);
}

/** If files changed while they were read, calls `onChange`, or throws without it. */
export async function* readTree(path: string, onChange?: () => void): AsyncIterable<Uint8Array> {
  const flags = ["--format=pax", "--sparse", "--one-file-system", "--blocking-factor=128", "--warning=none"];
  try {
    yield* streamOutput("tar", [
      "--create",
      "--file=-",
      `--directory=${path}`,
      ...flags,
      ...metadataFlags,
      ...reproducibleFlags,
      ".",
    ]);
  } catch (error) {
    if (onChange === undefined || !hasExitCode(error, filesChangedExitCode)) throw error;
    onChange();
  }
}

/** Fills a new volume durably. When it settles, no process uses the volume any more. */
export async function writeVolume(
  path: string,
  { isBlock, enforcement }: VolumeInfo,
  input: AsyncIterable<Uint8Array>,
): Promise<void> {
  if (isBlock) {
    // Zeros can be skipped in a new image, but a new logical volume may contain old data.
    const conversions = `conv=notrunc,nocreat,fsync${enforcement === "image" ? ",sparse" : ""}`;
    await feedProcess("dd", [`of=${path}`, "bs=1M", "iflag=fullblock", conversions, "status=none"], input);
    return;
  }
  // With --ignore-zeros, tar reads to the end of the input, and so cannot succeed before the sender has confirmed it.
  const flags = ["--same-owner", "--same-permissions", "--ignore-zeros", "--warning=no-timestamp"];
  await feedProcess(
    "tar",
    ["--extract", "--file=-", `--directory=${path}`, ...flags, ...metadataFlags],
    input,
  );
  await run("sync", ["--file-system", path], { timeoutMs: Infinity });
}
