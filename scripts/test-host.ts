/**
 * Runs end-to-end tests on an isolated lab host. The tests get unused ports, firewall, cgroups, /run and /var/lib, even
 * if the real host runs a node, a lab or Docker. No packet leaves the test host, and everything that the tests leave
 * behind is removed with it, also after an interrupt.
 *
 * Only the empty mount points below /etc and /opt stay on the real host. Concurrent test runs share them, and
 * removing a mount point detaches what other hosts have mounted on it.
 */
import { mkdtempSync } from "node:fs";
import { rm } from "node:fs/promises";
import { removeCgroups } from "#lab/cgroups.ts";
import { attachOn, boot, powerOff } from "#lab/host.ts";
import { initialLabState } from "#lab/layout.ts";
import { signal } from "#lab/processes.ts";
import type { LabState } from "#lab/state.ts";

const setupScript = `
# A node takes its address from the default route. This route leads nowhere.
ip link set lo up
ip link add eth0 type veth peer name nowhere
ip address add 192.0.2.11/24 dev eth0
ip link set nowhere up
ip link set eth0 up
ip route add default via 192.0.2.1

# Linux stacks at most two overlays, and tests add one. In a container, whose root is an overlay, this takes a copy.
make_private() {
  if [ "$(stat --file-system --format=%T $1)" = overlayfs ]; then
    mkdir -p /var/lib/private-copies$1
    cp -aT $1 /var/lib/private-copies$1
    mount --bind /var/lib/private-copies$1 $1
  else
    mkdir -p /run/overlays$1/changes /run/overlays$1/work
    mount -t overlay -o lowerdir=$1,upperdir=/run/overlays$1/changes,workdir=/run/overlays$1/work overlay $1
  fi
}

# Tests must neither read nor change the configuration of a node on the real host.
hosts=$(cat /etc/hosts)
make_private /etc
rm -f /etc/hosts /etc/resolv.conf
echo "$hosts" > /etc/hosts
: > /etc/resolv.conf
rm -rf /etc/trivet /etc/default/trivet /etc/containerd /etc/cni/* /etc/systemd/system/trivet*
rm -f /etc/trivet-group /etc/sudoers.d/zz-trivet
# Protect /usr/local too: a test that clears its environment loses TRIVET_COMMANDS_PREFIX.
for name in bin lib share; do make_private /usr/local/$name; done
unset KUBECONFIG TRIVET_DATA_DIR TRIVET_LAB_SHARED_ETC TRIVET_LAB_SHARED_HOME
export HOME=/var/lib/home
mkdir "$HOME"

cd "$1"
shift
exec "$@"`;

/** The exit code returned if a signal terminated the test host. */
export const interruptedExitCode = 130;
const signals = ["SIGINT", "SIGTERM", "SIGHUP"];

/** Runs a command in the current directory, with the caller's terminal. Resolves with its exit code. Needs root. */
export function runOnTestHost(argv: readonly string[]): Promise<number> {
  return runOnTestHosts([argv]);
}

/** Runs the commands concurrently, each on its own host. Resolves with the highest exit code. */
export async function runOnTestHosts(commands: readonly (readonly string[])[]): Promise<number> {
  // Avoid /tmp, which may be a tmpfs.
  const labs = commands.map(() =>
    initialLabState(mkdtempSync("/var/tmp/trivet-tests-"), { nodes: 1, subnet: "192.0.2.0/24" }),
  );
  const runs = commands.map((argv, index) => runOn(labs[index]!, argv));
  // Let every host clean up before one host's failure ends the process.
  await Promise.allSettled(runs);
  return Math.max(...(await Promise.all(runs)));
}

async function runOn(lab: LabState, argv: readonly string[]): Promise<number> {
  const host = lab.hosts[0]!;
  host.name = "tests";
  let isInterrupted = false;
  const interrupt = (): void => {
    isInterrupted = true;
    if (host.init !== undefined) signal(host.init, "SIGKILL");
  };
  for (const name of signals) process.on(name, interrupt);
  try {
    host.init = await boot(lab, host);
    const code = isInterrupted
      ? 0
      : await attachOn(lab, host, ["sh", "-ec", setupScript, "sh", process.cwd(), ...argv]);
    return isInterrupted ? interruptedExitCode : code;
  } finally {
    await powerOff(lab, host);
    await removeCgroups(lab.id);
    await rm(lab.dir, { recursive: true, force: true });
    for (const name of signals) process.off(name, interrupt);
  }
}
