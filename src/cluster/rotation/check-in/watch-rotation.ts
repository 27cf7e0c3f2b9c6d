/** Lets a witness, which has no Node to annotate, notice a key rotation in its own replica. */
import type { Component } from "#lib/async/lifecycle.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Backend, Watch } from "#lib/backend/backend.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { rotationKey } from "../records.ts";

const timing = { coalesceMs: 1000, resyncMs: 24 * 60 * 60 * 1000 };

/** Also calls `onChange` whenever the watch starts, because it may have missed a change. */
export function watchRotation(
  backend: Backend,
  ports: { clock: Clock; logger: Logger },
  onChange: () => void,
): Component {
  let watch: Watch | undefined;
  const loop = new Reconciler({ name: "watching for a key rotation", ...ports, ...timing }, async () => {
    if (watch !== undefined) return;
    const { revision } = await backend.range({ key: rotationKey, countOnly: true, serializable: true });
    watch = backend.watch(
      { key: rotationKey, fromRevision: revision + 1 },
      {
        onEvents(events) {
          if (events.length > 0) onChange();
        },
        onEnd() {
          watch = undefined;
          loop.trigger();
        },
      },
    );
    onChange();
  });
  loop.trigger();
  return {
    async close() {
      await loop.close();
      watch?.cancel();
    },
  };
}
