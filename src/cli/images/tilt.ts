/**
 * Implements `trivet images setup-tilt`. Tilt finds the registry in the ConfigMap `local-registry-hosting`, and pushes
 * with Docker's login. It deploys only to contexts that the Tiltfile allows, or that are named like the clusters of
 * kind and similar tools. Trivet takes no such name, because a Trivet cluster may well be in production, and each
 * cluster's context has a name of its own.
 */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { registryAccess } from "#addons/registry/admin-client.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { registryHost } from "#kube/contracts/registry.ts";
import { retry } from "#lib/async/wait.ts";
import { kubeconfigPath } from "#lib/host/paths.ts";
import { execute } from "#lib/host/subprocess.ts";
import { toggleAddons } from "#ops/admin-client/addons.ts";
import { invokingAccount } from "#ops/admin-client/home-files.ts";
import type { Account } from "#ops/admin-client/home-files.ts";
import { requireServingNode } from "#ops/admin-client/node-access.ts";
import { commandAs, runEngine } from "#ops/images/engines.ts";
import type { CommandContext } from "../shared/context.ts";

/** Earlier releases added this line, and kubeconfigs that they issued have this context for every cluster. */
const sharedNameLine = "allow_k8s_contexts('kubernetes-admin@trivet')";
/** The node opens the registry's port on localhost shortly after the registry has started. */
const loginTimeoutMs = 30_000;

export async function setUpTilt(
  context: CommandContext,
  tiltfile: string,
  { dataDir }: { dataDir: string },
): Promise<void> {
  const { progress } = context;
  await requireServingNode(dataDir);
  if (!existsSync(tiltfile))
    throw new Error(`${tiltfile} does not exist: run this command in your project, or specify its Tiltfile`);
  const docker = { name: "docker", user: invokingAccount() } as const;
  await progress.step("checking Docker", async () =>
    (await runEngine(docker, ["version", "--format={{.Server.Version}}"])).trim(),
  );
  await progress.step("enabling the registry", async () => {
    const { failures } = await toggleAddons(dataDir, { enable: ["registry"] });
    if (failures.length > 0) throw new Error(failures.join("\n"));
    return registryHost;
  });
  await progress.step("logging Docker in", () =>
    retry(
      async () => {
        const input = (await registryAccess(dataDir)).passwords.push;
        await runEngine(docker, ["login", "--username=push", "--password-stdin", registryHost], { input });
        return "as user push";
      },
      { timeoutMs: loginTimeoutMs },
    ),
  );
  await progress.step(`allowing the cluster in ${tiltfile}`, async () => {
    const allowLine = `allow_k8s_contexts('${readKubeconfig(kubeconfigPath(dataDir)).context}')`;
    await prependLine(docker.user, resolve(tiltfile), allowLine);
    return allowLine;
  });
  context.print('Now run "tilt up".');
}

/** Replaces the file atomically and with the user's privileges, unless it has the line. Tilt checks at the first command. */
async function prependLine(user: Account | undefined, path: string, line: string): Promise<void> {
  const script = `file=$(readlink -f "$1")
    if grep -qxF -e "$2" "$file" && ! grep -qxF -e "$3" "$file"; then exit; fi
    new=$(mktemp "$file.XXXXXX")
    trap 'rm -f "$new"' EXIT
    cp -p "$file" "$new"
    { echo "$2"; grep -avxF -e "$2" -e "$3" "$file" || [ $? = 1 ]; } >"$new"
    mv -fT "$new" "$file"`;
  const { exitCode, stderr } = await execute(
    ...commandAs(user, ["sh", "-ec", script, "sh", path, line, sharedNameLine]),
  );
  if (exitCode !== 0)
    throw new Error(`failed to add ${line} to ${path}: ${stderr.trim().split("\n").at(-1)}`);
}
