import { join } from "node:path";

/** The command that measures and copies preallocated disk images. `image-process.ts` describes its arguments. */
export const imageProcess = [
  process.execPath,
  ...process.execArgv,
  "--disable-warning=ExperimentalWarning",
  join(import.meta.dirname, "image-process.ts"),
];
