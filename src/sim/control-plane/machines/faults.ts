/**
 * The faults that can affect one machine. Each starts immediately and returns a function that repairs it. Faults can
 * overlap. This is part of the node failure simulation, in which a site is one cluster and a machine is one of its
 * hosts.
 */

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
  /** Stops Trivet gracefully, and restarts it. */
  upgrade(victim) {
    void victim.process?.stop();
    return () => {
      victim.killProcess();
      victim.startProcess();
    };
  },
  hang: (victim) => victim.process?.clock.pause() ?? (() => undefined),
  pause: (victim) => victim.pause(),
  stuckPods(victim) {
    victim.isStuck = true;
    return () => (victim.isStuck = false);
  },
  isolation: (victim, { network }) => network.addLoss((from, to) => Number(from === victim || to === victim)),
  deafness: (victim, { network }) => network.addLoss((_from, to) => Number(to === victim)),
  muteness: (victim, { network }) => network.addLoss((from) => Number(from === victim)),
  /** Cuts the link to one control-plane node, in one or both directions. */
  pairwise(victim, { network, quorum, machines, random }) {
    const other = random.pick(quorum.voters.filter((each) => each !== victim)) ?? machines.at(-1)!;
    const isMutual = random.chance(0.5);
    victim.trace(`cannot reach ${other.name}`);
    return network.addLoss((from, to) =>
      Number((from === victim && to === other) || (isMutual && from === other && to === victim)),
    );
  },
  loss: (victim, { network }) => network.addLoss((from, to) => (from === victim || to === victim ? 0.3 : 0)),
  clockJump(victim, { random }) {
    const byMs = Math.round(random.pick([-1, 1])! * 10 ** random.between(3, 8));
    victim.trace(`shifts its clock by ${byMs} ms`);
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
  victim.trace(`receives no watch events for ${plural}`);
  return victim.process?.link.holdWatches(plural) ?? (() => undefined);
}
