/**
 * Finds an image in Docker, Podman or Buildah, and makes the engine hand it over. Under sudo, the image may belong to
 * root or to the invoking user, whose engines run with that user's privileges only.
 */
import { existsSync } from "node:fs";
import * as v from "valibot";
import { errorMessage } from "#lib/base/errors.ts";
import { parseJson } from "#lib/base/validate.ts";
import type { Schema } from "#lib/base/validate.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { describeExit, execute, executeSync, streamOutput } from "#lib/host/subprocess.ts";
import type { RunOptions } from "#lib/host/subprocess.ts";
import { isImageId, isValidImageName } from "#node/kubelet/plan/image-policy.ts";
import { invokingAccount, ownAccount } from "#ops/admin-client/home-files.ts";
import type { Account } from "#ops/admin-client/home-files.ts";

export type EngineName = "docker" | "podman" | "buildah";

export interface Engine {
  name: EngineName;
  /** Undefined stands for the account of this process. */
  user: Account | undefined;
}

export interface BuiltImage {
  engine: Engine;
  /** The digest of the configuration or, in Docker's containerd image store, of the index. */
  id: string;
  /** The name that the user gave, followed by Podman's form of it, since pods may use either. */
  names: [string, ...string[]];
  createdMs: number;
}

const inspectTimeoutMs = 30_000;
const imageId = v.pipe(v.string(), v.check(isImageId));
const inspectedSchema = v.tuple([
  v.object({ Id: imageId, RepoTags: v.nullish(v.array(v.string())), Created: v.nullish(v.string()) }),
]);
const buildahSchema = v.object({
  FromImageID: imageId,
  FromImage: v.string(),
  OCIv1: v.object({ created: v.nullish(v.string()) }),
});

/** Returns the distinct images that the engines have under the name, the newest first. Rejects if there is none. */
export async function findBuiltImages(
  name: string,
  only?: EngineName,
): Promise<[BuiltImage, ...BuiltImage[]]> {
  if (!isValidImageName(name) || isImageId(name) || name.includes("@"))
    throw new Error(`${JSON.stringify(name)} is not a valid image name: specify NAME or NAME:TAG`);
  const engines = installedEngines(only);
  const results = await Promise.allSettled(engines.map((engine) => inspect(engine, name)));
  const [newest, ...others] = results
    .flatMap((result) => (result.status === "fulfilled" ? [result.value] : []))
    .filter(({ id }, index, all) => all.findIndex((each) => each.id === id) === index)
    .toSorted((a, b) => b.createdMs - a.createdMs);
  if (newest) return [newest, ...others];
  const reasons = results.flatMap((result) =>
    result.status === "rejected" ? errorMessage(result.reason) : [],
  );
  throw new Error([`failed to find image ${name}: build or pull it first`, ...reasons].join("\n  "));
}

/** Pushes the image to a registry without TLS, and returns the engine's output. */
export async function pushImage({ engine, id }: BuiltImage, reference: string): Promise<string> {
  const options = { timeoutMs: Infinity };
  if (engine.name !== "docker") {
    const flags = ["--quiet", "--tls-verify=false", "--remove-signatures"];
    return runEngine(engine, ["push", ...flags, id.replace("sha256:", ""), `docker://${reference}`], options);
  }
  // Docker can push an image only to the registry in its name.
  const untag = () => executeSync(...commandAs(engine.user, ["docker", "rmi", "--no-prune", reference]));
  const onInterrupt = (): void => {
    untag();
    process.kill(process.pid, "SIGINT");
  };
  process.once("SIGINT", onInterrupt);
  try {
    await runEngine(engine, ["tag", id, reference]);
    return await runEngine(engine, ["push", reference], options);
  } finally {
    untag();
    process.off("SIGINT", onInterrupt);
  }
}

/** Yields an archive with all layers. Buildah has no such command. */
export function saveImage({ engine, id }: BuiltImage): AsyncIterable<Uint8Array> {
  return streamOutput(...commandAs(engine.user, [engine.name, "save", id]));
}

/** Returns standard output. Rejects with the engine's title and the last line of its error output. */
export async function runEngine(engine: Engine, args: string[], options?: RunOptions): Promise<string> {
  const [program, allArgs, environment] = commandAs(engine.user, [engine.name, ...args]);
  const result = await execute(program, allArgs, { ...environment, ...options });
  if (result.exitCode === 0) return result.stdout;
  const lastLine = result.failure
    ? ""
    : result.stderr
        .trim()
        .split("\n")
        .at(-1)!
        .replace(/^Error: /, "");
  throw new Error(`${titleOf(engine)}: ${lastLine || describeExit(result)}`);
}

export function titleOf({ name, user }: Engine): string {
  return user ? `${name} (user ${user.uid})` : name;
}

/** Returns the arguments for `execute` that run a command as the user, in the environment of a login. */
export function commandAs(
  user: Account | undefined,
  [program, ...args]: [string, ...string[]],
): [string, string[], Pick<RunOptions, "baseEnv" | "cwd">] {
  const path = findExecutable(program) ?? program;
  // Podman looks up subordinate IDs by USER. Root must not create files in the invoking user's runtime directory.
  const { USER: _user, LOGNAME: _logname, XDG_RUNTIME_DIR: givenRuntimeDir, ...inherited } = process.env;
  const { uid, gid, home } = user ?? ownAccount();
  const runtimeDir = uid === 0 ? undefined : (givenRuntimeDir ?? [`/run/user/${uid}`].find(existsSync));
  const options = { baseEnv: { ...inherited, HOME: home, XDG_RUNTIME_DIR: runtimeDir }, cwd: "/" };
  if (!user) return [path, args, options];
  return ["setpriv", [`--reuid=${uid}`, `--regid=${gid}`, "--init-groups", "--", path, ...args], options];
}

function installedEngines(only: EngineName | undefined): Engine[] {
  // Podman and Buildah share their images.
  const wanted: EngineName[] = only ? [only] : ["docker", findExecutable("podman") ? "podman" : "buildah"];
  const names = wanted.filter((name) => findExecutable(name) !== undefined);
  if (names.length === 0)
    throw new Error(
      `${only ? `${only} is not` : "neither Docker, Podman nor Buildah is"} installed: "trivet images import" takes an archive instead`,
    );
  const invoker = invokingAccount();
  return (invoker ? [invoker, undefined] : [undefined]).flatMap((user) =>
    names.map((name) => ({ name, user })),
  );
}

async function inspect(engine: Engine, name: string): Promise<BuiltImage> {
  // Without a tag, a name such as "db" would also match the start of an ID.
  const tagged = /:[^/]*$/.test(name) ? name : `${name}:latest`;
  const { Id, RepoTags, Created } = await describeImage(engine, tagged);
  const prefixed = `localhost/${tagged}`;
  return {
    engine,
    id: Id.replace(/^(sha256:)?/, "sha256:"),
    names: RepoTags?.includes(prefixed) ? [name, prefixed] : [name],
    createdMs: Date.parse(Created ?? "") || 0,
  };
}

async function describeImage(
  engine: Engine,
  name: string,
): Promise<v.InferOutput<typeof inspectedSchema>[0]> {
  const query = async <T>(schema: Schema<T>, ...args: string[]): Promise<T> => {
    const output = await runEngine(engine, [...args, name], { timeoutMs: inspectTimeoutMs });
    return parseJson(schema, output, `the output of ${titleOf(engine)}`);
  };
  if (engine.name !== "buildah") return (await query(inspectedSchema, "image", "inspect"))[0];
  const { FromImageID, FromImage, OCIv1 } = await query(buildahSchema, "inspect", "--type=image");
  return { Id: FromImageID, RepoTags: [FromImage], Created: OCIv1.created };
}
