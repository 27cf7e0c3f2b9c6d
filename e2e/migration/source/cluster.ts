/** Runs a cluster to migrate from: upstream's Kubernetes on lab hosts, laid out like MicroK8s or k3s. */
import { cpSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { findExecutable } from "#lib/host/paths.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { labDown } from "#lab/cluster.ts";
import type { CommandResult, RunOptions } from "#lab/host.ts";
import { createLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import { clients, cliTools, openssh, postgresPrograms } from "../../../scripts/test-programs/clients.ts";
import { hasIngressPrograms } from "../../../scripts/test-programs/ingress.ts";
import { maskKubeletSysctls, upstreamPrograms } from "../../../scripts/upstream.ts";
import { missingContainers } from "../../harness/containers.ts";
import { Kubectl, waitTimeoutMs } from "../../harness/harness.ts";
import { createClusterCredentials, writeSshFiles } from "./credentials.ts";
import { distributions } from "./distributions.ts";
import type { Distribution, DistributionName } from "./distributions.ts";
import { home, nodeFiles } from "./node-files.ts";
import type { SourceNode } from "./node-files.ts";

/** A value for a test's `skip` option. */
export const skipUnlessSource =
  missingContainers ||
  (![upstreamPrograms, clients, cliTools, openssh, postgresPrograms].every((each) => each.isInstalled) &&
    needs.condaForge) ||
  (!(hasIngressPrograms() && ["rsync", "ssh", "getfattr"].every((name) => findExecutable(name))) &&
    needs.debianPackages);

const labOptions = { dir: "/var/lib/trivet-source", subnet: "10.67.0.0/24" };
/** Every host has a copy of this directory at the same path. It is removed with the lab. */
const access = `${labOptions.dir}/hosts/access`;

export interface SourceOptions {
  distribution: DistributionName;
  nodes?: 1 | 2;
  /** Gives each host a disk that `lab.fillDisk` can fill. */
  diskSizeMiB?: number;
}

export class SourceCluster {
  readonly lab: Lab;
  readonly distribution: Distribution;
  /** n1 is the server, and n2 a worker. */
  readonly nodes: readonly SourceNode[];
  /** An administrator's kubeconfig. The path is valid for the test and on every host. */
  readonly kubeconfig = `${access}/kubeconfig`;
  /** With `ssh -F`, logs in as root on any host. The path is valid everywhere too. */
  readonly sshConfig = `${access}/ssh_config`;
  readonly kubectl = new Kubectl(this.kubeconfig);
  /** Puts the distribution's commands on PATH. */
  readonly env = {
    PATH: `${dirname(process.execPath)}:${cliTools.path("")}:/usr/local/bin:${process.env["PATH"]}:/snap/bin`,
  };

  private constructor(lab: Lab, distribution: Distribution) {
    this.lab = lab;
    this.distribution = distribution;
    this.nodes = lab.hosts.map(({ name, address }, index) => ({
      name,
      address,
      role: index === 0 ? "server" : "worker",
      podCidr: `${distribution.podPrefix}.${index}.0/24`,
    }));
  }

  /** Resolves when the API server is ready. The cluster is empty: `deployShop` adds system components and workloads. */
  static async start(options: SourceOptions): Promise<SourceCluster> {
    const { distribution, ...hosts } = options;
    await labDown(labOptions);
    const source = new SourceCluster(
      await createLab({ ...labOptions, nodes: 1, ...hosts }),
      distributions[distribution],
    );
    try {
      const credentials = await createClusterCredentials(source.distribution, source.nodes);
      write(source.kubeconfig, credentials.kubeconfig);
      await writeSshFiles(access, source.env.PATH);
      await Promise.all(source.nodes.map((node) => source.#startNode(node, credentials)));
      return source;
    } catch (cause) {
      const logs = source.logs();
      await source.close();
      throw new Error(`failed to start the source cluster\n${logs}`, { cause });
    }
  }

  /** Adds an empty host for Trivet to the source's network, and returns its name. */
  async addHost(): Promise<string> {
    const { name } = await this.lab.addHost("control-plane");
    await this.#prepareHost(name);
    return name;
  }

  /** Resets a host. The distribution starts again if it is enabled. Starting Trivet is left to the caller. */
  async reboot(host: string): Promise<void> {
    await this.lab.powerOn(host);
    await this.#boot(host);
    if ((await this.serviceState(host)).isEnabled) await this.mustRun(host, [`${home}/services`, "start"]);
  }

  async apply(...items: object[]): Promise<void> {
    const list = JSON.stringify({ apiVersion: "v1", kind: "List", items });
    await this.kubectl.ok(["apply", "--server-side", "--validate=false", "-f", "-"], list);
  }

  run(host: string, argv: readonly string[], options: RunOptions = {}): Promise<CommandResult> {
    return this.lab.run(host, argv, this.#runOptions(options));
  }

  mustRun(host: string, argv: readonly string[], options: RunOptions = {}): Promise<string> {
    return this.lab.mustRun(host, argv, this.#runOptions(options));
  }

  /** Translates any path of a running host to a path that the test can open. */
  pathOf(host: string, path: string): string {
    return `/proc/${this.lab.host(host).init!.pid}/root${path}`;
  }

  /** Reports whether the node's services run, and whether they would start at boot. */
  async serviceState(host: string): Promise<{ isActive: boolean; isEnabled: boolean }> {
    const holds = async (query: string) => (await this.run(host, [`${home}/services`, query])).code === 0;
    return { isActive: await holds("is-active"), isEnabled: await holds("is-enabled") };
  }

  /** Imports an archive on every node. */
  async importImage(archive: Buffer, rename?: { from: string; to: string[] }): Promise<void> {
    const file = `${home}/image.tar`;
    for (const { name } of this.nodes) {
      const images = (...args: string[]) =>
        this.mustRun(name, [this.distribution.name, "ctr", "images", ...args]);
      writeFileSync(this.pathOf(name, file), archive);
      await images("import", file);
      rmSync(this.pathOf(name, file));
      if (rename === undefined) continue;
      await images("tag", rename.from, ...rename.to);
      await images("remove", rename.from);
    }
  }

  /** Returns the end of each component's log. */
  logs(): string {
    const tail = (file: string) => readFileSync(file, "utf8").slice(-1500);
    return this.nodes
      .flatMap(({ name }) => globSync(this.lab.pathOf(name, "/var/log/*.log")))
      .map((file) => `--- ${file}\n${tail(file)}`)
      .join("");
  }

  /** Removes all hosts, including those of `addHost`. */
  close(): Promise<void> {
    return this.lab.down();
  }

  #runOptions(options: RunOptions): RunOptions {
    return { timeoutMs: 2 * waitTimeoutMs, ...options, env: { ...this.env, ...options.env } };
  }

  async #startNode(node: SourceNode, credentials: Record<string, string>): Promise<void> {
    const binaries = [
      ...globSync(upstreamPrograms.path("{etcd,kube*}")),
      ...["containerd", "containerd-shim-runc-v2", "ctr", "runc"].map((name) => findExecutable(name)!),
      cliTools.path("kubectl"),
    ];
    const files = nodeFiles({ distribution: this.distribution, node, nodes: this.nodes, binaries });
    for (const [name, text] of Object.entries({ ...files, ...credentials }))
      write(this.lab.pathOf(node.name, join(home, name)), text);
    await this.#prepareHost(node.name);
    await this.mustRun(node.name, [`${home}/install`]);
    await this.mustRun(node.name, [`${home}/services`, "start"]);
    // A kubelet may not give itself a role. This creates the Node if the kubelet has not yet done so.
    const metadata = { name: node.name, labels: this.distribution.labels[node.role] };
    await this.apply({ apiVersion: "v1", kind: "Node", metadata, spec: { podCIDR: node.podCidr } });
  }

  async #prepareHost(host: string): Promise<void> {
    cpSync(join(import.meta.dirname, "host"), this.lab.pathOf(host, home), { recursive: true });
    cpSync(access, this.lab.pathOf(host, access), { recursive: true });
    await this.#boot(host);
  }

  async #boot(host: string): Promise<void> {
    await this.mustRun(host, [`${home}/isolate`]);
    await this.mustRun(host, maskKubeletSysctls(home));
    await this.mustRun(host, [
      openssh.path("sshd"),
      "-f",
      `${access}/sshd_config`,
      "-E",
      "/var/log/sshd.log",
    ]);
  }
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text, { mode: text.startsWith("#!") ? 0o700 : 0o600 });
}
