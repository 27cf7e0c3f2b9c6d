/**
 * Determines the binary, configuration and environment of a node's containerd. The same config works for 1.6, 1.7 and
 * 2.
 */
import { createHash } from "node:crypto";
import { stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { readEnvironmentFile } from "#lib/host/environment-file.ts";
import { readConfinement } from "#lib/host/confinement.ts";
import {
  bundledContainerdDir,
  findCniPlugins,
  findExecutable,
  executableDirectories,
} from "#lib/host/paths.ts";
import { readHugePages } from "#node/resource-managers/huge-pages.ts";
import { parserWrapper } from "./apparmor.ts";
import { chooseContainerd, ownProgramsDir, shimName } from "./choice.ts";
import type { ContainerdChoice } from "./choice.ts";
import { readDropIns } from "./drop-ins.ts";
import type { DropIn } from "./drop-ins.ts";
import { findRuntimes, runtimeTables } from "./runtimes.ts";
import type { RuntimeSettings } from "./runtimes.ts";
import { snapshotterOf } from "./snapshotter.ts";
import { areSandboxSysctlsDenied } from "../sandbox-sysctls.ts";

/** The Node Resource Interface, which containerd 2 serves by default. */
export const nriPlugin = "io.containerd.nri.v1.nri";
export const standardNriSocket = "/var/run/nri/nri.sock";

export interface ContainerdSettings {
  /** Holds root/, state/, config.toml, containerd.log and containerd.pid. */
  dir: string;
  /** Default DIR/containerd.sock. A socket's path must be short (107 bytes). */
  socket?: string;
  sandboxImage: string;
  cniConfDir: string;
  /** The directory of the CNI plugins. Detected by default. */
  cniBinDir?: string;
  /** Mounts pod network namespaces in /run/netns, where CNI plugin daemons expect them, instead of under `dir`. */
  sharesNetworkNamespaces?: boolean;
  /** Per-registry configuration (hosts.toml), searched before /etc/containerd/certs.d. Default DIR/certs.d. */
  registryConfigDir?: string;
  /** A directory of *.toml files to merge into the configuration. It need not exist. */
  dropInDir?: string;
  containerdPath?: string;
  /** The release tree that an unfinished upgrade can return to. It must still be able to open containerd's state. */
  rollbackTree?: string;
  /** Runtimes configured by the administrator, by handler name. */
  runtimes?: Readonly<Record<string, RuntimeSettings>> | undefined;
  /** A file of NAME=VALUE lines for containerd's environment, such as proxy settings. The file need not exist. */
  environmentFile?: string;
  /** Returns a command prefix that execs its arguments. Called each time containerd is started. */
  wrapper?: () => string[];
}

export interface ContainerdSetup {
  program: string;
  /** Undefined if the settings name the binary. */
  choice: ContainerdChoice | undefined;
  /** Scripts to write before the start, by path. */
  scripts: Record<string, string>;
  /**
   * The shim and ctr, to copy before the start if an upgrade can replace them under the running daemon. containerd 1.6
   * works with neither of version 2.
   */
  companions: { from: string | undefined; to: string }[];
  /** Does not include the drop-ins. */
  config: string;
  dropIns: DropIn[];
  environment: NodeJS.ProcessEnv;
  /** A hash of all inputs that containerd reads only at startup. */
  digest: string;
}

/** Computes the setup from the current state of the host. */
export async function containerdSetup(
  settings: ContainerdSettings,
  socket: string,
): Promise<ContainerdSetup> {
  const file = settings.environmentFile;
  const variables = file === undefined ? {} : readEnvironmentFile(file).variables;
  const { rollbackTree } = settings;
  const trees = rollbackTree && bundledContainerdDir([rollbackTree]) ? [rollbackTree] : undefined;
  const choice =
    settings.containerdPath === undefined
      ? await chooseContainerd(settings.dir, variables["TRIVET_CONTAINERD"] === "host", trees)
      : undefined;
  const program = settings.containerdPath ?? choice!.program;
  const parser = findExecutable("apparmor_parser");
  const wrappers = ownProgramsDir(settings.dir);
  const scripts = parser === undefined ? {} : { [join(wrappers, "apparmor_parser")]: parserWrapper(parser) };
  const followsRelease = choice?.source === "archive" && Boolean(process.env["TRIVET_RELEASE_LINK"]);
  const companions = [shimName, "ctr"].map((name) => ({
    from: followsRelease ? join(dirname(program), name) : undefined,
    to: join(wrappers, name),
  }));
  const path = variables["PATH"] ?? (choice?.searchPath ?? executableDirectories()).join(":");
  const confinement = await readConfinement();
  const config = containerdConfig(settings, socket, {
    canLowerOomScore: confinement.has("CAP_SYS_RESOURCE") && !confinement.isInUserNamespace,
    canSetSysctls: !(await areSandboxSysctlsDenied(confinement, path)),
  });
  const dropIns = settings.dropInDir === undefined ? [] : await readDropIns(settings.dropInDir);
  const inputs = [
    config,
    variables,
    (await stat(program)).mtimeMs,
    settings.wrapper !== undefined,
    parser !== undefined && scripts,
    ...dropIns,
    ...(followsRelease ? companions.map(({ to }) => to) : []),
  ];
  return {
    program,
    choice,
    scripts,
    companions,
    config,
    dropIns,
    environment: {
      // From Go 1.21.6 on, this keeps transparent huge pages out of the heaps of containerd and its shims.
      GODEBUG: "disablethp=1",
      ...process.env,
      ...variables,
      // Shims look for runc in PATH at each call, and so find it after Docker's package has replaced Debian's.
      PATH: parser === undefined && !followsRelease ? path : `${wrappers}:${path}`,
    },
    digest: createHash("sha256").update(JSON.stringify(inputs)).digest("hex"),
  };
}

/** Renders config.toml. */
function containerdConfig(
  options: ContainerdSettings,
  socket: string,
  { canLowerOomScore, canSetSysctls }: { canLowerOomScore: boolean; canSetSysctls: boolean },
): string {
  const quote = JSON.stringify;
  const { dir } = options;
  const registry = options.registryConfigDir ?? join(dir, "certs.d");
  return `version = 2
root = ${quote(join(dir, "root"))}
state = ${quote(join(dir, "state"))}
oom_score = ${canLowerOomScore ? -999 : 0}
# Without this key, 2.3.9 and 2.4.4 load /etc/containerd/conf.d over these settings. Trivet has already merged those files.
imports = []

[grpc]
  address = ${quote(socket)}

[ttrpc]
  address = ${quote(`${socket}.ttrpc`)}

# At its start containerd kills the pod of a shim that is late, by default after 5 and 2 s: too soon for a machine under load.
[timeouts]
  "io.containerd.timeout.shim.load" = "15s"
  "io.containerd.timeout.task.state" = "10s"

[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = ${quote(options.sandboxImage)}
  stream_server_address = "127.0.0.1"
  stream_server_port = "0"
  disable_apparmor = false
  restrict_oom_score_adj = ${!canLowerOomScore}
  netns_mounts_under_state_dir = ${!options.sharesNetworkNamespaces}
  disable_hugetlb_controller = ${!Object.values(readHugePages()).some(Boolean)}
  tolerate_missing_hugetlb_controller = true
  enable_unprivileged_ports = ${canSetSysctls}
  enable_unprivileged_icmp = ${canSetSysctls}
  enable_cdi = true

  [plugins."io.containerd.grpc.v1.cri".registry]
    config_path = ${quote(`${registry}:/etc/containerd/certs.d`)}

  [plugins."io.containerd.grpc.v1.cri".containerd]
    snapshotter = ${quote(snapshotterOf(dir))}
    default_runtime_name = "runc"

  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = ${quote(options.cniBinDir ?? findCniPlugins() ?? "/usr/lib/cni")}
    conf_dir = ${quote(options.cniConfDir)}
    max_conf_num = 1

${runtimeTables(findRuntimes(options.runtimes))}# From 2.1 on, pulls otherwise go through the transfer service, which takes config_path for a single directory.
[plugins."io.containerd.cri.v1.images"]
  use_local_image_pull = true
`;
}
