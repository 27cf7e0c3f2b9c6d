/**
 * Turns a test host into a developer's workstation, with a user, a project, Podman, Buildah and a Docker daemon. It
 * writes to /etc and /usr/local/bin, which are private to a test host.
 */
import { randomBytes } from "node:crypto";
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { tar } from "#node/kubelet/images/docker-archive.ts";
import { demoLayer } from "#node/kubelet/images/images.ts";
import { startProgram } from "../../scripts/test-programs/conda.ts";
import { imageBuilderTree } from "../../scripts/test-programs/image-builders.ts";
import { must, run, waitFor } from "./harness.ts";

export interface Developer {
  project: string;
  /** The variables of a command that the user runs with sudo. */
  sudoEnv: Record<string, string>;
  /** The command line that runs `argv` as the user, in the project. */
  command(...argv: string[]): [string, string[]];
  /** Changes the page that the project serves. */
  edit(text: string): void;
  /** Changes the page, and builds the project without root. */
  build(engine: string, name: string, text: string): Promise<void>;
}

const user = "developer";
const dockerfile = `FROM scratch
ADD busybox.tar /
COPY dependencies /dependencies
COPY index.html /www/index.html
CMD ["/bin/sh", "-c", "httpd -f -p 8080 -h /www & trap 'kill $!' TERM; wait"]
`;

/** `baseBytes` is the size of a layer that never changes. */
export async function startDeveloper(stack: AsyncDisposableStack, baseBytes: number): Promise<Developer> {
  const dir = mkdtempSync("/var/tmp/trivet-developer-");
  const [home, project] = [join(dir, "home"), join(dir, "home/project")];
  stack.defer(() => must("rm", ["-rf", dir]).then(() => undefined));
  // The user may not be able to read the checkout.
  for (const name of ["docker", "podman", "buildah", "conmon", "newuidmap", "newgidmap"]) {
    const source = join(imageBuilderTree, "usr/bin", name);
    if (!existsSync(source)) continue;
    await must("cp", ["-p", "--remove-destination", source, "/usr/local/bin"]);
    stack.defer(() => rmSync(join("/usr/local/bin", name)));
  }
  if (existsSync(join(imageBuilderTree, "etc/containers")))
    cpSync(join(imageBuilderTree, "etc/containers"), "/etc/containers", { recursive: true });

  mkdirSync(project, { recursive: true });
  writeFileSync(join(project, "Dockerfile"), dockerfile);
  writeFileSync(join(project, "busybox.tar"), await tar(await demoLayer()));
  writeFileSync(join(project, "dependencies"), randomBytes(baseBytes));
  await must("useradd", ["--no-log-init", "--user-group", "--home-dir", home, user]);
  stack.defer(() => must("userdel", ["--force", user]).then(() => undefined));
  const runtimeDir = `/run/user/${(await must("id", ["-u", user])).trim()}`;
  mkdirSync(runtimeDir, { recursive: true });
  await must("chown", ["-R", `${user}:`, dir, runtimeDir]);

  const DOCKER_HOST = `unix://${dir}/docker.sock`;
  await startDocker(stack, dir, DOCKER_HOST);
  const variables = [`HOME=${home}`, `XDG_RUNTIME_DIR=${runtimeDir}`, `DOCKER_HOST=${DOCKER_HOST}`];
  const command = (...argv: string[]): [string, string[]] => [
    "setpriv",
    [
      `--reuid=${user}`,
      `--regid=${user}`,
      "--init-groups",
      "--reset-env",
      "env",
      "-C",
      project,
      ...variables,
      ...argv,
    ],
  ];
  // This stops the process that holds rootless Podman's namespaces.
  stack.defer(() => run(...command("podman", "system", "migrate")).then(() => undefined));
  const edit = (text: string) => writeFileSync(join(project, "index.html"), text);
  return {
    project,
    sudoEnv: { SUDO_USER: user, DOCKER_HOST },
    command,
    edit,
    async build(engine, name, text) {
      edit(text);
      await must(...command(engine, "build", ...(engine === "buildah" ? ["--layers"] : []), "-t", name, "."));
    },
  };
}

/** A Deployment of the project. */
export function deploymentOf(name: string, image: string, replicas = 1) {
  const labels = { app: name };
  const template = { metadata: { labels }, spec: { containers: [{ name: "app", image }] } };
  const spec = { replicas, selector: { matchLabels: labels }, template };
  return { apiVersion: "apps/v1", kind: "Deployment", metadata: { name }, spec };
}

/** The daemon only builds and pushes, so it needs no network of its own. */
async function startDocker(stack: AsyncDisposableStack, dir: string, host: string): Promise<void> {
  const flags = {
    host,
    group: user,
    "data-root": join(dir, "docker"),
    "exec-root": join(dir, "run"),
    pidfile: join(dir, "docker.pid"),
    bridge: "none",
    iptables: "false",
    "ip-forward": "false",
  };
  const env = { PATH: `${process.env["PATH"]}:${join(imageBuilderTree, "usr/bin")}` };
  const daemon = startProgram(join(imageBuilderTree, "usr/sbin/dockerd"), dir, flags, { env });
  stack.defer(async () => {
    // The daemon stops its containerd and removes its mounts only after SIGTERM.
    process.kill(daemon.pid, "SIGTERM");
    await waitFor("Docker to stop", () => !existsSync(flags.pidfile));
    await daemon.close();
  });
  await waitFor("Docker", () => must("docker", ["--host", host, "version"]));
}
