/** Subscribes to the pod summary of the overview, which the server sends whenever it changes. */
import { useState } from "preact/hooks";
import { toError } from "#lib/base/errors.ts";
import type { PodSummary } from "../../protocol.ts";
import { hasCode, withQuery } from "../api/connection.ts";
import { streamLinesWhileVisible } from "../api/live.ts";
import type { Loaded } from "../state.ts";
import { sleep, useAbortableEffect } from "../state.ts";

const retryMs = 1_000;
const retryAfterRejectionMs = 15_000;

export function usePodSummary(namespace: string): Loaded<PodSummary> {
  const [loaded, setLoaded] = useState<Loaded<PodSummary>>({});
  useAbortableEffect(
    async (signal) => {
      const path = withQuery("trivet/dashboard/api/pods", { namespace });
      setLoaded((last) => ((last.value ?? last.error) ? {} : last));
      while (!signal.aborted) {
        let waitMs = retryMs;
        try {
          await streamLinesWhileVisible(path, { accept: "application/json", signal }, (line) =>
            setLoaded({ value: JSON.parse(line) as PodSummary }),
          );
        } catch (error) {
          const isRejected = hasCode(error, 400, 403, 404);
          if (isRejected) waitMs = retryAfterRejectionMs;
          // Keep the last value. The connection banner already reports an unreachable node.
          setLoaded((last) => (last.value && !isRejected ? last : { error: toError(error) }));
        }
        await sleep(waitMs, signal);
      }
    },
    [namespace],
  );
  return loaded;
}
