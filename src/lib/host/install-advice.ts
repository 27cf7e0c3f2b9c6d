/** Tells an administrator how to get a host program on this distribution. */
import { findExecutable } from "./paths.ts";
import { hostPackages, packageOf } from "./programs.ts";

/** Takes a program or a Debian package, and returns an imperative clause. Its command also updates a package. */
export function installAdvice(name: string, find: typeof findExecutable = findExecutable): string {
  const { debian, rpm, oldest } =
    packageOf(name) ?? hostPackages.find((each) => each.debian[0] === name) ?? {};
  if (debian && find("apt-get")) return `run "apt-get install ${debian[0]}"`;
  if (rpm && find("dnf")) return `run "dnf install --best ${rpm}"`;
  return `install ${debian?.[0] ?? name}${oldest ? ` ${oldest} or later` : ""}`;
}
