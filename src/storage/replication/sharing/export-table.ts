/**
 * Renders the entries of the kernel's export caches, which nfsd(7) describes. They never expire, so a server needs no
 * rpc.mountd. Pure.
 */
import { crc32 } from "node:zlib";

const domain = "nodes";
const expirySeconds = Date.UTC(2100) / 1000;
/** NFSEXP_NOSUBTREECHECK and NFSEXP_FSID. The flags that are absent mean rw, sync, secure and no_root_squash. */
const exportFlags = 0x0400 | 0x2000;
const nobody = 65534;
const numericFsidType = 1;
/** NFSv4 clients start at the export with this fsid. */
const rootFsid = 0;

type CacheEntry = [cache: string, line: string];

/** Returns the entries in the order in which they must be written. */
export function exportEntries(id: string, directory: string, clientIPs: readonly string[]): CacheEntry[] {
  // The fsid is part of each file handle, so a handle is valid on either copy, but not for another volume.
  const fsid = crc32(id) >>> 1 || 1;
  const path = quote(Buffer.from(directory));
  const keyOf = (value: number): string => quote(Buffer.from(Uint32Array.of(value).buffer));
  return [
    ...clientIPs.map((ip): CacheEntry => ["auth.unix.ip", `nfsd ${ip} ${expirySeconds} ${domain}`]),
    ["nfsd.export", `${domain} ${path} ${expirySeconds} ${exportFlags} ${nobody} ${nobody} ${fsid}`],
    ...[rootFsid, fsid].map((each): CacheEntry => [
      "nfsd.fh",
      `${domain} ${numericFsidType} ${keyOf(each)} ${expirySeconds} ${path}`,
    ]),
  ];
}

function quote(bytes: Buffer): string {
  return String.raw`\x` + bytes.toString("hex");
}
