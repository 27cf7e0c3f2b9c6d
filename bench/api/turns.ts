/**
 * Servers do each piece of work one right after the other, round after round, so that what else the machine does
 * meets them alike. A ratio is taken within each round.
 */
import { spawn } from "node:child_process";
import { availableParallelism } from "node:os";
import type { Credentials } from "../../scripts/kubeconfig.ts";
import { note } from "../datastore/options.ts";
import { median } from "../table.ts";
import { Connections } from "./connections.ts";
import { processorMs } from "./server.ts";
import { apiWork, prepare } from "./work.ts";
import type { Figure, Work } from "./work.ts";

export interface Contender {
  credentials: Credentials;
  pids: readonly number[];
}

/** What one server made of one figure. */
export interface Series extends Figure {
  rounds: number[];
  processorMsEach: number;
}

/** For each contender, a series for each figure. */
export async function takeTurns(
  contenders: readonly Contender[],
  { objects, rounds }: { objects: number; rounds: number },
  works: readonly Work[] = apiWork(objects),
): Promise<Series[][]> {
  const players = contenders.map(({ credentials, pids }) => ({
    connections: new Connections(credentials),
    pids,
    series: [] as Series[],
  }));
  for (const { connections } of players) await prepare(connections, objects);
  for (const [index, work] of works.entries()) {
    note(work.figures[0]!.what);
    using _crowd = crowd(work);
    for (const { series } of players)
      series.push(...work.figures.map((each) => ({ ...each, rounds: [], processorMsEach: 0 })));
    for (let round = 0; round < rounds; round++)
      for (const { connections, pids, series } of round % 2 === 0 ? players : players.toReversed()) {
        const beforeMs = processorMs(pids);
        const values = await work.run(connections, `work-${index}-round-${round}`);
        const eachMs = (processorMs(pids) - beforeMs) / work.count;
        for (const [at, figure] of series.slice(-values.length).entries()) {
          figure.rounds.push(values[at]!);
          figure.processorMsEach += eachMs / rounds;
        }
      }
  }
  for (const { connections } of players) connections.close();
  return players.map(({ series }) => series);
}

export function medianOf({ rounds, unit }: Series): string {
  const value = median(rounds);
  return unit === "ms"
    ? `${value < 1000 ? value.toPrecision(3) : value.toFixed(0)} ms`
    : `${value.toFixed(0)} /s`;
}

/** How many times as fast: the median of the rounds, with the lowest and the highest. */
export function leadOver(own: Series, peer: Series): string {
  const ratios = own.rounds.map((value, round) =>
    own.unit === "ms" ? peer.rounds[round]! / value : value / peer.rounds[round]!,
  );
  const [middle, least, most] = [median(ratios), Math.min(...ratios), Math.max(...ratios)];
  return `${middle.toFixed(1)} (${least.toFixed(1)} to ${most.toFixed(1)})`;
}

/** An endless loop for each core, where the work asks for that. They end with this process. */
function crowd({ isCrowded = false }: Work): Disposable {
  const script = `while kill -0 ${process.pid}; do :; done`;
  const loops = Array.from({ length: isCrowded ? availableParallelism() : 0 }, () =>
    spawn("sh", ["-c", script], { stdio: "ignore" }),
  );
  return { [Symbol.dispose]: () => loops.forEach((each) => each.kill()) };
}
