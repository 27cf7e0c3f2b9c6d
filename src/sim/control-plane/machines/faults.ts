/** What can befall one machine. Each fault begins at once and returns how it is mended; any may overlap with any other. */

import type { Machine } from "./machine.ts";
import type { Site } from "./site.ts";

export type Fault = (victim: Machine, site: Site) => () => void;

export const faults = {
  powerLoss(victim) {
    victim.powerOff();
    return () => victim.powerOn();
  },
  kill(victim) {
    victim.killProcess();
    return () => victim.startProcess();
  },
  /** Stopped in good order, and started with this release. */
  upgrade(victim) {
    void victim.process?.stop();
    return () => {
      victim.killProcess();
      victim.isOld = false;
      victim.startProcess();
    };
  },
  hang: (victim) => victim.process?.clock.pause() ?? (() => undefined),
  pause: (victim) => victim.pause(),
  stuckPods(victim) {
    victim.isStuck = true;
    return () => (victim.isStuck = false);
  },
  isolation: (victim, { network }) => network.damage((from, to) => Number(from === victim || to === victim)),
  deafness: (victim, { network }) => network.damage((_from, to) => Number(to === victim)),
  muteness: (victim, { network }) => network.damage((from) => Number(from === victim)),
  /** From one control-plane node, in one direction or both. */
  pairwise(victim, { network, quorum, machines, random }) {
    const other = random.pick(quorum.voters.filter((each) => each !== victim)) ?? machines.at(-1)!;
    const isMutual = random.chance(0.5);
    victim.trace(`does not reach ${other.name}`);
    return network.damage((from, to) =>
      Number((from === victim && to === other) || (isMutual && from === other && to === victim)),
    );
  },
  loss: (victim, { network }) => network.damage((from, to) => (from === victim || to === victim ? 0.3 : 0)),
  clockJump(victim, { random }) {
    const byMs = Math.round(random.pick([-1, 1])! * 10 ** random.between(3, 8));
    victim.trace(`sets its clock by ${byMs} ms`);
    victim.aheadMs += byMs;
    return () => (victim.aheadMs -= byMs);
  },
  lateWatches: (victim, { random }) => holdWatches(victim, random.pick(["pods", "nodes", "leases"])!),
  election(_victim, { quorum }) {
    quorum.depose();
    return () => undefined;
  },
} satisfies Record<string, Fault>;

export type FaultName = keyof typeof faults;

export function holdWatches(victim: Machine, plural: string): () => void {
  victim.trace(`hears nothing of ${plural}`);
  return victim.process?.link.holdWatches(plural) ?? (() => undefined);
}
