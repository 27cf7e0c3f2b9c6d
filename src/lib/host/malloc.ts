/** Controls the C library's allocator, which holds the memory of all buffers. */

/** Without malloc_trim, glibc returns only the free memory at the end of its heap to the kernel. */
export function returnFreeMemory(): void {
  const { dlopen } = process.getBuiltinModule("node:ffi");
  using libc = dlopen(null, { malloc_trim: { arguments: ["uint64"], return: "int32" } });
  libc.functions.malloc_trim(0n);
}
