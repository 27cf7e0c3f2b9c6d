/** Plays stories to upstream's kubelet and then to Trivet's agent, and compares what they tell. */
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { waitFor } from "../harness.ts";
import { play } from "./play.ts";
import type { Outcome } from "./play.ts";
import { startScratchNode } from "./scratch-node.ts";
import type { ScratchNode } from "./scratch-node.ts";
import type { Story } from "./story.ts";

/** `eventCount`: how many of its events the kubelet writes in the end. */
export type ComparedStory = Story & { eventCount?: number };

type Program = "kubelet" | "trivet";

/** `setUp` resolves to a look at whatever else is compared, after the stories. */
export async function compareAgents(
  stories: Record<string, ComparedStory>,
  settings: Record<Program, object>,
  setUp: (node: ScratchNode, stack: AsyncDisposableStack, program: Program) => Promise<() => object>,
): Promise<void> {
  const told = { kubelet: new Map<string, object>(), trivet: new Map<string, object>() };
  for (const program of ["kubelet", "trivet"] as const) {
    await using stack = new AsyncDisposableStack();
    const node = stack.adopt(await startScratchNode(program, settings[program]), (each) => each.close());
    const look = await setUp(node, stack, program);
    for (const [name, story] of Object.entries(stories)) {
      const isWhole = ({ status, events = [] }: Outcome) =>
        status && events.length >= (story.eventCount ?? 0);
      const isDone = (outcome: Outcome) =>
        program === "kubelet" ? isWhole(outcome) : isDeepStrictEqual(outcome, told.kubelet.get(name));
      await play(node, name, story, async (played) => {
        // Where it never comes, the comparison says more than the time-out.
        await waitFor(name, () => isDone(played.outcome())).catch(() => undefined);
        assert.ok(
          isWhole(played.outcome()),
          `${name} on ${program}: ${JSON.stringify(played.history().at(-1))}`,
        );
        told[program].set(name, played.outcome());
      });
    }
    told[program].set("besides", look());
  }
  assert.deepEqual(told.trivet, told.kubelet);
}
