/**
 * Runs the `mdns` add-on on a control-plane node. Each of them plans, so that `trivet status` shows the problems
 * there. The leader also publishes the name table and records the events. See DESIGN.md.
 */
import type { AddonContext, RunningAddon } from "#addons/manager/addon.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { createEventRecorder, targetOf } from "#kube/client/event-recorder.ts";
import { mdnsService, mdnsServiceKey } from "#kube/contracts/mdns-service.ts";
import { tableAnnotation, tableOf } from "#kube/contracts/mdns.ts";
import { services } from "#kube/kinds/resources.ts";
import { planNames, titleOf } from "./plan.ts";
import type { Plan } from "./plan.ts";
import { publishAnnotation } from "./requests.ts";
import { SourceWatch } from "./source-watch.ts";

interface ControllerOptions extends Pick<AddonContext, "client" | "clock" | "logger"> {
  clusterDomain: string;
  onLeadership: Backend["onLeadership"];
}

/** Events expire after an hour, so a lasting problem is recorded again. */
const eventRepeatMs = 1_800_000;
const warningsMax = 5;

export function startMdnsController(options: ControllerOptions): RunningAddon {
  const { client, clock, logger, clusterDomain } = options;
  const recorder = createEventRecorder({ client, clock, logger, component: "mdns" });
  let latest: Plan | undefined;
  let fenceTerm: number | undefined;
  let recordedMs = new Map<string, number>();

  const timing = { name: "planning mDNS names", clock, logger, coalesceMs: 50, resyncMs: eventRepeatMs };
  const reconciler = new Reconciler(timing, async () => {
    const sources = watch.read();
    if (sources === undefined) return;
    const service = watch.services.get(mdnsServiceKey);
    latest = planNames({ ...sources, clusterDomain, published: tableOf(service) });
    if (fenceTerm === undefined) return;
    recordEvents(latest);
    const text = JSON.stringify(latest.table);
    if (text === service?.metadata.annotations?.[tableAnnotation]) return;
    const { namespace, name } = mdnsService.metadata;
    const object = {
      ...mdnsService,
      metadata: { namespace, name, annotations: { [tableAnnotation]: text } },
    };
    const write = { fieldManager: "trivet-mdns", force: true, fenceTerm };
    watch.services.apply(await client.patch(services, namespace, name, "apply", object, write));
  });
  const watch = new SourceWatch(options, () => reconciler.trigger());
  const unsubscribe = options.onLeadership(({ leading, term }) => {
    fenceTerm = leading ? term : undefined;
    reconciler.trigger();
  });

  function recordEvents({ problems }: Plan): void {
    const [before, nowMs] = [recordedMs, clock.monotonicMs()];
    recordedMs = new Map();
    for (const { object, reason, message } of problems) {
      const key = `${object.metadata.uid} ${message}`;
      const isDue = nowMs - (before.get(key) ?? -Infinity) >= eventRepeatMs;
      if (isDue) recorder.event(targetOf(object), "Warning", reason, message);
      recordedMs.set(key, isDue ? nowMs : before.get(key)!);
    }
  }

  return {
    report: () => ({ error: latest?.errors.join("; ") || undefined, notes: [] }),
    warnings() {
      const conflicts = latest?.problems.filter(({ reason }) => reason === "NameConflict") ?? [];
      const advice = `choose another name, or annotate the object with ${publishAnnotation}=false`;
      const lines = conflicts.map(({ object, message }) => `${titleOf(object)}: ${message}; ${advice}`);
      if (lines.length <= warningsMax) return lines;
      const rest = `${lines.length - warningsMax} more mDNS names have conflicts`;
      return [
        ...lines.slice(0, warningsMax),
        `${rest}; run "kubectl get events -A --field-selector reason=NameConflict"`,
      ];
    },
    async close() {
      unsubscribe();
      await reconciler.close();
      watch.stop();
    },
  };
}
