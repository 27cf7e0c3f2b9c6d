/** Compares the host's programs with their declarations. It changes nothing. */
import { existsSync } from "node:fs";
import { basename, dirname } from "node:path";
import { readIfExists } from "#lib/host/files.ts";
import { installAdvice } from "#lib/host/install-advice.ts";
import {
  bundledRuntimeDir,
  canonicalPath,
  cniPlugins,
  findCniPlugins,
  findExecutable,
  findExecutableIn,
  hostDirectories,
  systemDirectories,
} from "#lib/host/paths.ts";
import { hostPackages } from "#lib/host/programs.ts";
import type { HostPackage } from "#lib/host/programs.ts";
import { execute } from "#lib/host/subprocess.ts";
import type { Problem } from "#ops/diagnostics/problem.ts";

/** Returns the path of a program, or undefined if it is not installed. */
type Find = (program: string) => string | undefined;

const required = hostPackages.filter(({ need }) => need === "required");

/** Returns the programs that are too old or do not run, and the missing ones that `up` cannot install. */
export async function programProblems(find: Find = findProgram): Promise<Problem[]> {
  const missing = find("apt-get") ? [] : packagesToInstall(find);
  const tooOld = await Promise.all(hostPackages.map((each) => checkVersion(each, find)));
  return [...missing.map((each) => notInstalled(each, find)), ...tooOld.flatMap((each) => each ?? [])];
}

/** Returns the Debian packages that `up` must install. */
export function missingPackages(find: Find = findProgram): string[] {
  return packagesToInstall(find).map(({ debian }) => debian[0]);
}

/** Returns a PATH with the host binaries that this command found. The node takes bundled binaries from its own release. */
export function nodeSearchPath(): string {
  const directories = hostDirectories();
  const found = required.flatMap(({ programs }) => findExecutableIn(directories, programs[0]) ?? []);
  return [...new Set([...systemDirectories, ...found.map(dirname)])].join(":");
}

function packagesToInstall(find: Find): HostPackage[] {
  // The archive is for hosts without a package mirror. It only warns of what it does not bundle.
  const isArchive = bundledRuntimeDir() !== undefined;
  const missing = hostPackages
    .filter(
      ({ need }) =>
        need === "required" ||
        (need === "default" && !isArchive && find("apt-get") !== undefined) ||
        (need === "apparmor" && !isArchive && usesAppArmor()),
    )
    .filter(({ programs }) => find(programs[0]) === undefined);
  return missing.filter((each) => each === missing.find(({ debian }) => debian[0] === each.debian[0]));
}

function notInstalled(
  { programs: [program], debian: [name], need, purpose }: HostPackage,
  find: Find,
): Problem {
  const alternative = need === "required" ? ", or use Trivet's archive, which includes it" : "";
  return {
    severity: "failure",
    title: `${name} is not installed`,
    cause: `Trivet needs ${program} for ${purpose}, and installs packages only with apt-get.`,
    nextStep: `As root, ${installAdvice(program, find)}${alternative}.`,
  };
}

/** A build that prints no version is assumed to be recent. */
async function checkVersion(declared: HostPackage, find: Find): Promise<Problem | undefined> {
  const { programs, oldest, versionFlag, need, purpose } = declared;
  const [program] = programs;
  const path = versionFlag && find(program);
  if (!path || !oldest) return undefined;
  const { exitCode, stdout, stderr } = await execute(path, [versionFlag], { timeoutMs: 10_000 });
  // containerd would later report only the exit code of a runc that cannot start.
  if (exitCode && need === "required")
    return {
      severity: "failure",
      title: `${program} does not work`,
      cause: `"${path} ${versionFlag}" exited with ${exitCode}: ${stderr.trim().split("\n")[0] || "no error message"}.`,
      nextStep: `Fix that error, or reinstall the package that provides ${path}.`,
    };
  const version = /^.*?(\d+(\.\d+)+)/.exec(stdout)?.[1];
  if (version === undefined || version.localeCompare(oldest, "en", { numeric: true }) >= 0) return undefined;
  return {
    severity: need === "required" ? "failure" : "warning",
    title: `${program} ${version} is too old`,
    cause: `${path} has version ${version}, and Trivet needs ${oldest} or later for ${purpose}.`,
    nextStep: await updateAdvice(path, oldest, find),
  };
}

/** Names the package that owns the file. Installing the distribution's package instead could remove Docker. */
async function updateAdvice(path: string, oldest: string, find: Find): Promise<string> {
  const otherwise = "If the distribution has no such version, upgrade the operating system.";
  const dpkgQuery = find("dpkg-query");
  if (dpkgQuery === undefined) return `As root, ${installAdvice(basename(path), find)}. ${otherwise}`;
  // dpkg may know the file under a path that passes through a link, such as /bin.
  const file = canonicalPath(path);
  const { stdout } = await execute(dpkgQuery, ["--search", `*/${basename(file)}`], { timeoutMs: 60_000 });
  const [, owner] =
    stdout.matchAll(/^(\S+): (\/.*)/gm).find(([, , listed = ""]) => canonicalPath(listed) === file) ?? [];
  return owner === undefined
    ? `No package provides ${path}: remove it, or replace it with version ${oldest} or later.`
    : `As root, run "apt-get install ${owner}". ${otherwise}`;
}

function findProgram(program: string): string | undefined {
  return program === cniPlugins[0] ? findCniPlugins()?.concat("/", program) : findExecutable(program);
}

function usesAppArmor(): boolean {
  return (
    readIfExists("/sys/module/apparmor/parameters/enabled")?.startsWith("Y") === true &&
    existsSync("/sys/kernel/security/apparmor")
  );
}
