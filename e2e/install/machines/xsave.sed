# Patches arch/x86/um/os-Linux/registers.c. User-mode Linux before 6.13 saves a fixed 2,696 bytes of FPU state, but the
# host accepts only a complete XSAVE area, which is larger on a CPU with AMX. Guests never use AMX, so zeros complete it.
/^int restore_fp_registers/,/^}/ {
  s/iov.iov_base = fp_regs;/static char area[16384]; iov.iov_base = __builtin_memcpy(area, fp_regs, FP_SIZE * sizeof(long));/
  s/iov.iov_len = .*/iov.iov_len = sizeof(area);/
}
