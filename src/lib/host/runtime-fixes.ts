/** Works around the faults of the pinned Node.js that affect a whole process, including its libraries. */
import { installAddressFallback } from "./address-fallback.ts";

/** Each process and thread that opens connections calls this first. */
export function applyRuntimeFixes(): void {
  installAddressFallback();
}
