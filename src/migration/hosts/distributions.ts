/** How MicroK8s and k3s are installed on a host, according to the snap's hooks and wrappers, and k3s' install.sh. */
import type { Distribution } from "#migration/plan/plan.ts";
import { isWithin } from "#migration/plan/volumes.ts";

export interface ContainerKiller {
  program: string;
  /** The address of the distribution's containerd, which identifies its shims. */
  socket: string;
}

export interface Installation {
  title: string;
  kubeconfig: string;
  cniDirectory: string;
  ctr: string[];
  /** Fails if the distribution runs in a way that `stop` and `start` do not control. */
  probe?: string[];
  /** Stops the services, also for later boots. */
  stop: string[];
  /** Needed if `stop` leaves the containers running. */
  killer?: ContainerKiller;
  start: string[];
  /** Symbolic links into the distribution, which Trivet would follow. */
  links: string[];
  /** Matches the targets of those links. */
  linkTarget: RegExp;
  uninstaller: string;
  /** The directories that the uninstaller deletes. */
  directories: string[];
  /** What the uninstaller would do to a Trivet node that is running on the same machine. */
  uninstallerHarms: string;
}

const installations: Partial<Record<Distribution, Installation>> = {
  microk8s: {
    title: "MicroK8s",
    kubeconfig: "/var/snap/microk8s/current/credentials/client.config",
    cniDirectory: "/var/snap/microk8s/current/args/cni-network",
    ctr: ["microk8s", "ctr"],
    stop: ["microk8s", "stop"],
    start: ["microk8s", "start"],
    // `snap alias` links a command to microk8s.NAME.
    links: ["/etc/cni/net.d", "/opt/cni/bin", "/snap/bin/helm", "/snap/bin/kubectl"],
    linkTarget: /\/snap\/microk8s\/|^microk8s\./,
    uninstaller: "snap remove microk8s",
    directories: ["/var/snap/microk8s"],
    uninstallerHarms: "It also flushes iptables rules that Trivet's host ports may use.",
  },
  k3s: {
    title: "k3s",
    kubeconfig: "/etc/rancher/k3s/k3s.yaml",
    cniDirectory: "/var/lib/rancher/k3s/agent/etc/cni/net.d",
    ctr: ["k3s", "ctr"],
    probe: ["systemctl", "is-active", "k3s"],
    stop: ["systemctl", "disable", "--now", "k3s"],
    killer: { program: "k3s-killall.sh", socket: "/run/k3s/containerd/containerd.sock" },
    start: ["systemctl", "enable", "--now", "k3s"],
    links: ["/usr/local/bin/ctr", "/usr/local/bin/kubectl"],
    linkTarget: /(^|\/)k3s$/,
    uninstaller: "k3s-uninstall.sh",
    directories: ["/etc/rancher/k3s", "/var/lib/rancher/k3s"],
    uninstallerHarms:
      "It also deletes /var/lib/cni and /var/lib/kubelet, where a running Trivet mounts YOUR NEW VOLUMES.",
  },
};

export const k3sRegistriesFile = "/etc/rancher/k3s/registries.yaml";

export function installationOf(distribution: Distribution): Installation | undefined {
  return installations[distribution];
}

/** Says what removing the distribution deletes, and how to do it safely. */
export function removalAdvice(
  distribution: Distribution,
  isSameMachine: boolean,
  uncopiedPaths: readonly string[],
): string[] {
  const installation = installationOf(distribution);
  if (installation === undefined) return [];
  const { title, uninstaller, directories, uninstallerHarms } = installation;
  const lost = uncopiedPaths.filter((path) => directories.some((each) => isWithin(path, each)));
  const warning = [
    `Keep ${title} until you have checked your applications.`,
    `"${uninstaller}" deletes ${directories.join(" and ")}, with the old datastore, manifests, images and volumes.`,
  ];
  if (lost.length > 0)
    warning.push(
      "It deletes THE ONLY COPY of these paths. First move the data that you need, and update the workloads that use it:",
      ...lost.map((path) => `  ${path}`),
    );
  if (!isSameMachine) return [...warning, "On the old machines, it does not affect Trivet."];
  return [
    ...warning,
    uninstallerHarms,
    "Run it only while Trivet is shut down:",
    `  sudo trivet shutdown && sudo ${uninstaller} && sudo trivet start`,
  ];
}
