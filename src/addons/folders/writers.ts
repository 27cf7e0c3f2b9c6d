/** Asks the kernel whether a file is open for writing. Unlike /proc, that includes the processes of other namespaces. */
import { dlopen, getInt32 } from "node:ffi";
import { open, statfs } from "node:fs/promises";
import { constants } from "node:os";

/** F_SETSIG, F_SETLEASE, F_RDLCK and F_UNLCK */
const [setSignal, setLease, readLease, noLease] = [10, 1024, 0, 2];
/** NFS and SMB refuse a lease that their server has not delegated, even if the file has no writer. */
const networkFileSystems = [0x6969, 0xff534d42, 0xfe534d42];

/** Returns false if the file system cannot tell. */
export async function isOpenForWriting(path: string): Promise<boolean> {
  if (networkFileSystems.includes((await statfs(path)).type)) return false;
  await using file = await open(path);
  using libc = dlopen(null, {
    fcntl: { arguments: ["int32", "int32", "int32"], return: "int32" },
    __errno_location: { arguments: [], return: "pointer" },
  });
  const { fcntl, __errno_location: errnoAddress } = libc.functions;
  const errno = errnoAddress();
  // A writer that arrives during the lease raises this signal, which is ignored. The default, SIGIO, would end the node.
  fcntl(file.fd, setSignal, constants.signals.SIGURG);
  if (fcntl(file.fd, setLease, readLease) < 0) return getInt32(errno) === constants.errno.EAGAIN;
  fcntl(file.fd, setLease, noLease);
  return false;
}
