/** Plays stories to upstream's kubelet and then to Trivet's agent, and compares what they tell. */
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { waitFor } from "../harness.ts";
import { play } from "./play.ts";
import type { Outcome } from "./play.ts";
import { startScratchNode } from "./scratch-node.ts";
import type { ScratchNode } from "./scratch-node.ts";
import { idle, isReady, main } from "./story.ts";
import type { Story } from "./story.ts";

/** `eventCount`: how many of its events the kubelet writes in the end. */
export type ComparedStory = Story & { eventCount?: number };

/** What `setUp` resolves to is compared too. `settings`: of both, in the kubelet's words. */
export async function compareAgents(
  stories: Record<string, ComparedStory>,
  setUp: (node: ScratchNode, stack: AsyncDisposableStack) => Promise<unknown>,
  kubeletSettings = {},
): Promise<void> {
  const told = new Map<string, unknown>();
  for (const program of ["kubelet", "trivet"] as const) {
    await using stack = new AsyncDisposableStack();
    const started = await startScratchNode(
      program,
      program === "kubelet" ? kubeletSettings : { kubeletDir: "/var/lib/kubelet" },
    );
    const node = stack.adopt(started, () => started.close());
    const compare = (name: string, value: unknown) =>
      assert.deepEqual({ [name]: value }, { [name]: told.getOrInsert(name, value) });
    compare("the node", await setUp(node, stack));
    for (const [name, story] of Object.entries(stories)) {
      const isWhole = (outcome: Outcome) =>
        outcome.status && (outcome.events?.length ?? 0) >= (story.eventCount ?? 0);
      const outcome = await play(node, name, story, async (played) => {
        await waitFor(`${name} on ${program}`, () => isWhole(played.outcome()));
        // Where it never comes, the comparison says more than the time-out.
        if (told.has(name))
          await waitFor(name, () => isDeepStrictEqual(played.outcome(), told.get(name))).catch(
            () => undefined,
          );
        return played.outcome();
      });
      compare(name, outcome);
    }
  }
}

const readOnly = (recursiveReadOnly: string) => ({
  name: "v",
  mountPath: `/${recursiveReadOnly}`,
  readOnly: true,
  recursiveReadOnly,
});

/** They need the RuntimeClasses `crun` and `absent`. */
export const runtimeStories: Record<string, ComparedStory> = {
  "strict-groups": {
    spec: {
      securityContext: {
        runAsUser: 7,
        runAsGroup: 8,
        fsGroup: 9,
        supplementalGroups: [10],
        supplementalGroupsPolicy: "Strict",
      },
      ...main("exec sleep 9999"),
    },
    end: isReady,
    events: /Created|Started|Pulled/,
    eventCount: 3,
  },
  "read-only-mounts": {
    spec: {
      volumes: [{ name: "v", emptyDir: {} }],
      ...main(idle, { volumeMounts: ["Enabled", "IfPossible", "Disabled"].map(readOnly) }),
    },
    end: isReady,
  },
  "other-runtime": { spec: { runtimeClassName: "crun" }, end: isReady },
  "absent-runtime": {
    spec: { runtimeClassName: "absent" },
    end: ({ containerStatuses }) => containerStatuses !== undefined,
    events: /FailedCreatePodSandBox/,
    eventCount: 1,
  },
};
