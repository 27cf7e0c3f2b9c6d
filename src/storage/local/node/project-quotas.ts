/**
 * Manages the project quotas of ext4 and xfs through system calls (Linux 5.14 and later), so that no quota tools are
 * needed.
 */
import { dlopen, getInt32 } from "node:ffi";
import { closeSync, openSync } from "node:fs";
import { getSystemErrorName } from "node:util";
import type { Quotas } from "./directories.ts";
import { withMetadata } from "./disk-sizes.ts";

const { functions: libc } = dlopen(null, {
  syscall: { arguments: ["int64", "int64", "uint64", "uint64", "buffer"], return: "int64" },
  ioctl: { arguments: ["int32", "uint64", "buffer"], return: "int32" },
  __errno_location: { arguments: [], return: "pointer" },
});
const errnoAddress = libc.__errno_location();

/** The system call number of quotactl_fd, on both x86-64 and arm64. */
const quotactlFdSyscall = 443n;
const projectType = 2n;
/** Q_XGETQSTATV, Q_GETQUOTA, Q_SETQUOTA */
const commands = { state: 0x5808n, get: 0x800007n, set: 0x800008n };
/** struct fs_quota_statv, and FS_QUOTA_PDQ_ENFD */
const state = { bytes: 160, version: 1, flagsAt: 2, projectsEnforced: 0x20 };
/** struct if_dqblk, whose limits count kibibytes, and QIF_LIMITS */
const quota = {
  bytes: 72,
  blockLimitAt: 0,
  usedAt: 16,
  inodeLimitAt: 24,
  inodesAt: 40,
  validAt: 64,
  limits: 5,
};
/** FS_IOC_FSGETXATTR, FS_IOC_FSSETXATTR, struct fsxattr and FS_XFLAG_PROJINHERIT */
const attributes = { get: 0x801c581fn, set: 0x401c5820n, bytes: 28, projectAt: 12, inherit: 0x200 };
/** Inodes are limited too, because empty files take no blocks but could exhaust the inodes of the whole disk. */
const bytesPerInode = 4096;

export const kernelQuotas: Quotas = {
  areEnforced(directory) {
    const result = Buffer.alloc(state.bytes);
    result.writeInt8(state.version);
    if (quotactl(directory, commands.state, 0, result) !== undefined) return false;
    return (result.readUInt16LE(state.flagsAt) & state.projectsEnforced) !== 0;
  },

  read(directory, project) {
    const result = Buffer.alloc(quota.bytes);
    const error = quotactl(directory, commands.get, project, result);
    // xfs returns ENOENT for an unused project.
    if (error !== "ENOENT") throwIfError(error, `read the quota of project ${project} in ${directory}`);
    const readField = (offset: number): number => Number(result.readBigUInt64LE(offset));
    return {
      usedBytes: readField(quota.usedAt),
      isFree: readField(quota.blockLimitAt) + readField(quota.inodesAt) === 0,
    };
  },

  limit(directory, project, sizeBytes) {
    const limits = Buffer.alloc(quota.bytes);
    limits.writeBigUInt64LE(
      BigInt(Math.ceil((sizeBytes === 0 ? 0 : withMetadata(sizeBytes)) / 1024)),
      quota.blockLimitAt,
    );
    limits.writeBigUInt64LE(BigInt(sizeBytes / bytesPerInode), quota.inodeLimitAt);
    limits.writeUInt32LE(quota.limits, quota.validAt);
    throwIfError(
      quotactl(directory, commands.set, project, limits),
      `set the quota of project ${project} in ${directory}`,
    );
  },

  assign(directory, project) {
    const error = withDescriptor(directory, (descriptor) => {
      const current = Buffer.alloc(attributes.bytes);
      if (libc.ioctl(descriptor, attributes.get, current) < 0) return -1;
      current.writeUInt32LE((current.readUInt32LE(0) | attributes.inherit) >>> 0);
      current.writeUInt32LE(project, attributes.projectAt);
      return libc.ioctl(descriptor, attributes.set, current);
    });
    throwIfError(error, `assign ${directory} to project ${project}`);
  },
};

function quotactl(directory: string, command: bigint, project: number, data: Buffer): string | undefined {
  return withDescriptor(directory, (descriptor) =>
    libc.syscall(quotactlFdSyscall, BigInt(descriptor), (command << 8n) | projectType, BigInt(project), data),
  );
}

/** Runs a system call on the opened directory. Returns the errno name if the call fails. */
function withDescriptor(
  directory: string,
  call: (descriptor: number) => number | bigint,
): string | undefined {
  const descriptor = openSync(directory, "r");
  try {
    return call(descriptor) < 0 ? getSystemErrorName(-getInt32(errnoAddress)) : undefined;
  } finally {
    closeSync(descriptor);
  }
}

function throwIfError(error: string | undefined, operation: string): void {
  if (error !== undefined) throw new Error(`failed to ${operation}: ${error}`);
}
