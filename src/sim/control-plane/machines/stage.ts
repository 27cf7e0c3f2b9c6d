/** The words in which outages are told: who is struck for how long, and what must have come of it. Times are seconds. */

import type { SeededRandom } from "../../seeded-random.ts";
import { runningOn } from "./applications.ts";
import { faults } from "./faults.ts";
import type { FaultName } from "./faults.ts";
import type { Machine } from "./machine.ts";
import type { Site } from "./site.ts";

export class Stage {
  readonly site: Site;
  readonly random: SeededRandom;
  /** By application, the longest that it took to leave a dead node. */
  readonly movedSeconds: Record<string, number> = {};

  constructor(site: Site) {
    this.site = site;
    this.random = site.world.stream("outages");
  }

  /** One that the cluster can do without; the leader as often as all others. */
  victim(): Machine {
    const { machines, quorum } = this.site;
    if (quorum.voters.length === 1) return this.random.pick(machines.filter(({ isWorker }) => isWorker))!;
    return (this.random.chance(0.4) ? quorum.leader : undefined) ?? this.random.pick(machines)!;
  }

  /** These may lose pods in this outage. */
  condemn(...victims: Machine[]): void {
    const { invariants } = this.site;
    invariants.innocent = invariants.innocent.filter((each) => !victims.includes(each));
  }

  wait(least: number, most = least): Promise<void> {
    return this.site.world.clock.sleep(this.random.between(least, most) * 1000);
  }

  /** Returns how to mend it. */
  begin(name: FaultName, victim: Machine): () => void {
    victim.trace(`FAULT ${name}`);
    const mend = faults[name](victim, this.site);
    return () => {
      victim.trace(`MENDED ${name}`);
      mend();
    };
  }

  async strike(name: FaultName, victim: Machine, least: number, most = least): Promise<void> {
    const mend = this.begin(name, victim);
    await this.wait(least, most);
    mend();
  }

  /** Within the limit, all replicas must really run on other machines, or on one that its watchdog has brought back. */
  async expectMove(app: string, victim: Machine, limit: number): Promise<void> {
    const { machines, world } = this.site;
    const usable = () => machines.filter((each) => each !== victim || each.process?.link.isOpen === true);
    let seconds = 0;
    for (; runningOn(usable(), app).length < machines.length; seconds += 0.25) {
      if (seconds >= limit) return world.fail(`${app} has not left ${victim.name} within ${limit} s`);
      await this.wait(0.25);
    }
    this.movedSeconds[app] = Math.max(this.movedSeconds[app] ?? 0, seconds);
  }

  /** The application's pods on these machines must run without a break until `outage` is over. */
  async expectRunning(app: string, machines: readonly Machine[], outage: Promise<unknown>): Promise<void> {
    const before = runningOn(machines, app);
    await outage;
    const after = runningOn(machines, app);
    const ended = before.find((pod) => !after.includes(pod));
    if (ended !== undefined)
      this.site.world.fail(`${ended.metadata.name} was ended on ${ended.spec.nodeName} without need`);
  }
}
