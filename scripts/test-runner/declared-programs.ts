/**
 * Hides every program that the unit and smoke tiers do not declare, so that a test cannot depend on a package that
 * happens to be installed. What remains is a minimal Debian after `sudo npm test` has installed its packages.
 */
import { spawnSync } from "node:child_process";
import {
  existsSync,
  mkdtempDisposableSync,
  readdirSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { findExecutable, systemDirectories } from "#lib/host/paths.ts";
import { hostPackages } from "#lib/host/programs.ts";
import { runSync } from "#lib/host/subprocess.ts";

/** The Debian packages that the unit and smoke tiers need in addition to a node's, by a program that each provides. */
export const basicPackages = {
  etcd: "etcd-server",
  etcdctl: "etcd-client",
  getfattr: "attr",
  git: "git",
  gpg: "gpg",
  "gpg-agent": "gpg-agent",
  gpgv: "gpgv",
  kubectl: "kubernetes-client",
  openssl: "openssl",
  rsync: "rsync",
  setcap: "libcap2-bin",
};

/** PATH alone would not do, because Trivet searches the system directories too. The arguments are the command. */
const hideScript = `
mount -t tmpfs tmpfs "$0/layers"
while read -r directory; do
  mkdir -p "$0/layers/changes$directory" "$0/layers/work$directory"
  mount -t overlay -o "lowerdir=$directory,upperdir=$0/layers/changes$directory,workdir=$0/layers/work$directory" overlay "$directory"
done < "$0/directories"
xargs -0 rm -f < "$0/hidden"
exec "$@"`;

/** Hiding needs a mount namespace and the package database. */
export const canHidePrograms = process.getuid?.() === 0 && findExecutable("dpkg-query") !== undefined;

/** Runs a command in a mount namespace that has only the declared programs, and returns its exit code. */
export function runWithDeclaredPrograms(argv: readonly string[]): number {
  using scratch = mkdtempDisposableSync(join(tmpdir(), "trivet-programs-"));
  const path = (name: string): string => join(scratch.path, name);
  runSync("install", ["-d", "-m", "755", scratch.path, path("layers"), path("bin")]);
  const directories = [...new Set(systemDirectories.filter(existsSync).map((each) => realpathSync(each)))];

  const needed = hostPackages.filter(({ need }) =>
    ["required", "default", "apparmor", "base"].includes(need),
  );
  const packages = withDependencies([
    ...needed.map(({ debian }) => debian[0]),
    ...Object.values(basicPackages),
  ]);
  const packageFiles = runSync("dpkg-query", ["--listfiles", ...packages]).match(/^\/.*bin\/.+/gm) ?? [];
  // These may come from other packages, or from no package.
  const programs = ["node", "npm", ...Object.keys(basicPackages), ...needed.flatMap((each) => each.programs)];
  const installed = programs.flatMap((name) => findExecutable(name) ?? []);
  const names = new Set(
    [...packageFiles, ...installed, ...installed.map((each) => realpathSync(each))].map((each) =>
      basename(each),
    ),
  );
  const isDeclared = (file: string): boolean => names.has(basename(file)) || isAlternativeFor(file, names);
  const files = directories.flatMap((directory) =>
    readdirSync(directory, { withFileTypes: true }).flatMap((entry) =>
      entry.isDirectory() ? [] : join(directory, entry.name),
    ),
  );
  writeFileSync(path("directories"), directories.map((each) => `${each}\n`).join(""));
  writeFileSync(path("hidden"), files.filter((file) => !isDeclared(file)).join("\0"));
  for (const file of new Set(installed))
    if (!systemDirectories.includes(join(file, ".."))) symlinkSync(file, path(`bin/${basename(file)}`));

  const env = { ...process.env, PATH: [path("bin"), ...systemDirectories].join(":") };
  return (
    spawnSync("unshare", ["--mount", "sh", "-ec", hideScript, scratch.path, ...argv], {
      stdio: "inherit",
      env,
    }).status ?? 1
  );
}

/** Links such as awk belong to no package. */
function isAlternativeFor(file: string, names: ReadonlySet<string>): boolean {
  return (
    existsSync(`/etc/alternatives/${basename(file)}`) &&
    existsSync(file) &&
    names.has(basename(realpathSync(file)))
  );
}

/** Returns the installed packages among `names`, those of every Debian system, and all that they depend on. */
function withDependencies(names: readonly string[]): string[] {
  const format =
    "${db:Status-Status}\t${binary:Package}\t${Priority}\t${Package},${Provides}\t${Pre-Depends},${Depends}\n";
  const namesIn = (list: string): string[] => list.match(/(?<=^|[,|] ?)[a-z0-9][\w+.-]*/g) ?? [];
  const installed = runSync("dpkg-query", ["--show", `--showformat=${format}`])
    .split("\n")
    .filter((line) => line.startsWith("installed\t"))
    .map((line) => {
      const [, id = "", priority, provides = "", depends = ""] = line.split("\t");
      return {
        id,
        priority,
        provides: namesIn(provides),
        depends: depends.split(",").map((each) => namesIn(each.trim())),
      };
    });
  const providerOf = (choices: readonly string[]) =>
    choices
      .flatMap(
        (name) =>
          installed.find(({ provides }) => provides[0] === name) ??
          installed.find(({ provides }) => provides.includes(name)) ??
          [],
      )
      .slice(0, 1);

  const found = new Set([
    ...installed.filter(({ priority }) => priority === "required"),
    ...["apt", ...names].flatMap((name) => providerOf([name])),
  ]);
  for (const { depends } of found) for (const each of depends.flatMap(providerOf)) found.add(each);
  return [...found].map(({ id }) => id);
}
