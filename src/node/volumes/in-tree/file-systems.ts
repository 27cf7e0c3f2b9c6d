/** Formats, checks, mounts and resizes file systems on block devices, using the host's tools. */
import { mkdir } from "node:fs/promises";
import { hasExitCode } from "#lib/host/subprocess.ts";
import { isMounted, mount } from "../mounts.ts";
import { FinalError } from "../plugin.ts";
import { combinedOutput, wrapToolError, ignoringStatus, runTool } from "../tools.ts";

export interface DeviceMount {
  device: string;
  target: string;
  /** Defaults to the device's existing file system, or to ext4 for an empty device. */
  fsType: string | undefined;
  options: readonly string[];
  readOnly: boolean;
}

const toolTimeoutMs = 6 * 3600_000;

/** Formats the device only if it has no recognizable content, not even a partition table. */
export async function formatAndMount({
  device,
  target,
  fsType,
  options,
  readOnly,
}: DeviceMount): Promise<void> {
  if (await isMounted(target)) return;
  if (fsType && !/^[a-z][a-z0-9]*$/.test(fsType))
    throw new Error(`${JSON.stringify(fsType)} is not a valid file system type`);
  const found = await detectFormat(device);
  const type = fsType || found || "ext4";
  if (found === undefined) {
    if (readOnly)
      throw new Error(`cannot mount unformatted disk ${device} as we are manipulating it in read-only mode`);
    const force = type.startsWith("ext") ? ["-F", "-m0"] : type === "xfs" ? ["-f"] : [];
    await runTool(`mkfs.${type}`, [...force, device], { timeoutMs: toolTimeoutMs }).catch(
      wrapToolError(`format of disk "${device}" failed: type:("${type}") target:("${target}")`),
    );
  } else if (found === "")
    throw new Error(
      `failed to mount the volume as "${type}", it already contains unknown data, probably partitions`,
    );
  // Check the type here, because mount(8) would accept a type that ignores the device, such as "proc".
  else if (!type.startsWith(found.replace(/^ext\d$/, "ext")))
    throw new Error(`failed to mount the volume as "${type}", it already contains ${found}`);
  else if (!readOnly) await runFsck(device);
  await mkdir(target, { recursive: true, mode: 0o750 });
  await mount(["-t", type, "-o", [...options, readOnly ? "ro" : "defaults"].join(","), device, target]);
}

/** Grows the file system to the size of its device. */
export async function growFileSystem(device: string, target: string): Promise<void> {
  const type = (await detectFormat(device)) ?? "";
  const [program, ...args] = type.startsWith("ext")
    ? ["resize2fs", device]
    : type === "xfs"
      ? ["xfs_growfs", "-d", target]
      : type === "btrfs"
        ? ["btrfs", "filesystem", "resize", "max", target]
        : [];
  if (!program)
    throw new FinalError(
      `ResizeFS.Resize - resize of format ${type} is not supported for device ${device} mounted at ${target}`,
    );
  await runTool(program, args, { timeoutMs: toolTimeoutMs })
    .catch(wrapToolError(`resize of device ${device} failed`))
    .catch((cause: Error) => Promise.reject(new FinalError(cause.message, { cause })));
}

/** Returns the file system type, "" for other content, or undefined for an empty device. */
async function detectFormat(device: string): Promise<string | undefined> {
  const failed = wrapToolError(`failed to get disk format of disk ${device}`);
  const output = await runTool("blkid", ["-p", "-s", "TYPE", "-s", "PTTYPE", "-o", "export", device])
    .catch(ignoringStatus(2))
    .catch(failed);
  if (output !== undefined) return /^TYPE=(.*)$/m.exec(output)?.[1] ?? "";
  // blkid also reports an unreadable disk as empty, and such a disk must not be formatted.
  await runTool("dd", [`if=${device}`, "of=/dev/null", "bs=1M", "count=1", "iflag=fullblock"]).catch(failed);
  return undefined;
}

/** As in upstream, only errors that fsck reports as uncorrected prevent the mount. */
async function runFsck(device: string): Promise<void> {
  await runTool("fsck", ["-a", device], { timeoutMs: toolTimeoutMs }).catch((cause: unknown) => {
    if (hasExitCode(cause, 4))
      throw new Error(
        `'fsck' found errors on device ${device} but could not correct them: ${combinedOutput(cause)}`,
        {
          cause,
        },
      );
  });
}
