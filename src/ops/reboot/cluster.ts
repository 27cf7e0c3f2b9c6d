/** Connects a rolling reboot to the real cluster, through the upgrade's view, node steps and lock. */
import { systemClock } from "#lib/async/system-clock.ts";
import { toError } from "#lib/base/errors.ts";
import { requireControlPlane, requireServingNode } from "#ops/admin-client/node-access.ts";
import { openClusterView } from "#ops/upgrade/cluster-view.ts";
import { localSteps } from "#ops/upgrade/local-steps.ts";
import { readUpgrade, UpgradeLock } from "#ops/upgrade/lock.ts";
import { acquireLock } from "#ops/upgrade/process-lock.ts";
import { ReleaseStore } from "#release/release-store.ts";
import { evictPods, isCordoned, setCordoned } from "./drain.ts";
import { planReboot } from "./plan.ts";
import type { RebootPlan, RebootRequest } from "./plan.ts";
import { readReboot, writeReboot } from "./record-client.ts";
import type { RebootPorts } from "./roll.ts";

export interface RebootCluster extends RebootPorts, AsyncDisposable {
  plan(request: RebootRequest): Promise<RebootPlan>;
}

const upgradeBlocker = 'an upgrade is running or unfinished: see "trivet status"';

export async function openRebootCluster(launcher: string, dataDir: string): Promise<RebootCluster> {
  requireControlPlane(dataDir);
  const identity = await requireServingNode(dataDir);
  const view = await openClusterView(dataDir, identity);
  const admin = view.admin!;
  const { client } = admin;
  const local = localSteps(launcher, dataDir);
  const lock = new UpgradeLock(client, systemClock, {
    version: undefined,
    node: identity.name,
    isCluster: true,
  });
  let hasProcessLock = false;
  return {
    clock: systemClock,
    async plan(request) {
      const all = [local, ...(await admin.otherNodes())];
      const inspected = await Promise.all(all.map((steps) => steps.inspect().catch(toError)));
      const plan = planReboot(inspected, await view.health(), request);
      if ((await readUpgrade(client, Date.now())) !== undefined) plan.blockers.push(upgradeBlocker);
      return plan;
    },
    read: () => readReboot(dataDir),
    write: (reboot) => writeReboot(dataDir, reboot),
    async lock() {
      if ((await readUpgrade(client, Date.now())) !== undefined) throw new Error(upgradeBlocker);
      if (!hasProcessLock) await acquireLock(new ReleaseStore(dataDir), "command");
      hasProcessLock = true;
      if ((await lock.acquire()) === undefined) return;
      await lock.release("untouched");
      throw new Error(upgradeBlocker);
    },
    // A lock that cannot be released expires.
    unlock: () => lock.release("untouched").catch(() => undefined),
    health: () => view.health(),
    async stepsOf(node) {
      const [steps] = node === identity.name ? [local] : await admin.otherNodes([node]);
      if (steps === undefined) throw new Error(`${node} is no longer in the cluster`);
      return steps;
    },
    isCordoned: (node) => isCordoned(client, node),
    setCordoned: (node, isOn) => setCordoned(client, node, isOn),
    evictPods: (node) => evictPods(client, node),
    [Symbol.asyncDispose]: async () => view.close?.(),
  };
}
