/** Provides fast-check with one seed for all property tests, so that a run can be repeated. FUZZ_SEED selects another. */
import { configureGlobal } from "fast-check";

export * from "fast-check";

export const seed = Number(process.env["FUZZ_SEED"] ?? 1);
configureGlobal({ seed });
