/**
 * Lets Debian 14's runc run on glibc 2.34. Its only newer symbol is `__isoc23_strtol`, which the headers of glibc 2.38
 * substitute for `strtol`, and which differs only in accepting the prefix "0b".
 */
const newerVersion = "GLIBC_2.38";
/** The version of `strtol`, which is the oldest of the architecture. */
export const baseVersions = { amd64: "GLIBC_2.2.5", arm64: "GLIBC_2.17" };
/** The dynamic symbols, their names and their versions come before the code. */
const tablesBytes = 32 * 1024;
/** The offset of `vna_name` in an `Elf64_Vernaux`, which begins with the hash of that name. */
const nameOffset = 8;

/** Returns a copy of the ELF file that imports `strtol` instead. It fails to load if it needs more from glibc 2.38. */
export function withBaseStrtol(original: Buffer, baseVersion: string): Buffer {
  const elf = Buffer.from(original);
  const tables = elf.subarray(0, tablesBytes);
  const find = (bytes: Buffer | string, description: string): number => {
    const offset = tables.indexOf(bytes);
    if (offset < 0 || offset !== tables.lastIndexOf(bytes))
      throw new Error(
        `failed to find exactly one ${description} in runc: adapt scripts/package/older-glibc.ts`,
      );
    return offset;
  };
  const rename = (from: string, to: string): number =>
    tables.write(to.padEnd(from.length, "\0"), find(`${from}\0`, from), "latin1");
  const [newer, base] = [find(hashOf(newerVersion), newerVersion), find(hashOf(baseVersion), baseVersion)];
  for (const field of [0, nameOffset]) tables.writeUInt32LE(tables.readUInt32LE(base + field), newer + field);
  rename("__isoc23_strtol", "strtol");
  rename(newerVersion, "");
  return elf;
}

/** The hash function of the System V ABI. */
function hashOf(name: string): Buffer {
  let hash = 0;
  for (const byte of Buffer.from(name)) {
    hash = (hash << 4) + byte;
    hash = (hash ^ ((hash >>> 24) & 0xf0)) & 0x0fffffff;
  }
  return Buffer.from(Uint32Array.of(hash).buffer);
}
