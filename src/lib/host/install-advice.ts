/** Tells an administrator how to get a host program on this distribution. */
import { findExecutable } from "./paths.ts";
import { packageOf } from "./programs.ts";

/** Returns an imperative clause. The command that it names also updates an installed package. */
export function installAdvice(program: string, find: typeof findExecutable = findExecutable): string {
  const { debian, rpm, oldest } = packageOf(program) ?? {};
  if (debian && find("apt-get")) return `run "apt-get install ${debian[0]}"`;
  if (rpm && find("dnf")) return `run "dnf install --best ${rpm}"`;
  return `install ${debian?.[0] ?? program}${oldest ? ` ${oldest} or later` : ""}`;
}
