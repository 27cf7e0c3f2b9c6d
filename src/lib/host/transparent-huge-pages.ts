/**
 * Switches transparent huge pages for this process. If the host's setting is `always`, the kernel backs every sparse
 * mapping with them, and one such page has 32 MiB on a kernel with 16 KiB pages. Children inherit the switch.
 */

/** PR_SET_THP_DISABLE and PR_GET_THP_DISABLE of prctl(2). */
const setDisabled = 41;
const getDisabled = 42;

export function disableHugePages(): void {
  prctl(setDisabled, 1n);
}

/** A process that `start` forks follows the host's setting, and so do its descendants. */
export function withHugePages<T>(start: () => T): T {
  if (prctl(getDisabled, 0n) !== 1) return start();
  prctl(setDisabled, 0n);
  try {
    return start();
  } finally {
    disableHugePages();
  }
}

function prctl(option: number, value: bigint): number {
  using libc = process.getBuiltinModule("node:ffi").dlopen(null, {
    prctl: { arguments: ["int32", "uint64", "uint64", "uint64", "uint64"], return: "int32" },
  });
  return libc.functions.prctl(option, value, 0n, 0n, 0n);
}
