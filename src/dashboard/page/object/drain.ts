/**
 * The Drain dialog, like `kubectl drain`. It cordons a node and evicts its pods, and waits for disruption budgets while
 * the dialog is open.
 */
import { errorMessage } from "#lib/base/errors.ts";
import type { Pod } from "#kube/kinds/types/core-v1.d.ts";
import { h } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { hasCode, requestJson } from "../api/connection.ts";
import { builtInPath } from "../api/kinds.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { checkbox } from "../list/controls.ts";
import { sleep } from "../state.ts";
import { texts } from "../texts.ts";
import { showToast, notice } from "../widgets.ts";
import type { DialogProps } from "./confirmation.ts";
import { Confirmation } from "./confirmation.ts";
import { cordon } from "./operations.ts";
import { podsPathOf, usePodsOf } from "./subject.ts";

const { p } = tags;
const retryIntervalMs = 2_000;

export function Drain({ subject, onClose }: DialogProps): View {
  const [acceptsLoss, setAcceptsLoss] = useState(false);
  const [progress, setProgress] = useState("");
  const closed = useMemo(() => new AbortController(), []);
  useEffect(() => () => closed.abort(), []);
  const pods = usePodsOf(subject).items?.filter(needsEviction);
  const unsafePods = (pods ?? []).filter(isUnsafeToEvict).map(({ metadata }) => metadata.name ?? "");
  const strings = texts.actions;
  async function drain(): Promise<void> {
    const { signal } = closed;
    await cordon(subject, true);
    for (; !signal.aborted; await sleep(retryIntervalMs, signal)) {
      const remaining = (await requestJson<{ items: Pod[] }>(podsPathOf(subject)!, { signal })).items.filter(
        needsEviction,
      );
      if (remaining.length === 0) return showToast(strings.drained(subject.name));
      if (!acceptsLoss && remaining.some(isUnsafeToEvict)) throw new Error(strings.drainNeedsConsent);
      const blockedReasons = await Promise.all(
        remaining.filter(({ metadata }) => !metadata?.deletionTimestamp).map(evict),
      );
      setProgress(strings.draining(remaining.length, blockedReasons.find(Boolean)));
    }
  }
  return h(
    Confirmation,
    {
      subject,
      verb: strings.drain,
      onClose,
      isDangerous: true,
      onConfirm: pods && (unsafePods.length === 0 || acceptsLoss) ? drain : undefined,
    },
    p({}, strings.drainLead(pods?.length ?? 0)),
    unsafePods.length > 0 && checkbox(strings.drainLoss(unsafePods), acceptsLoss, setAcceptsLoss),
    progress && notice(progress),
  );
}

function needsEviction({ metadata }: Pod): boolean {
  const isMirror = metadata?.annotations?.["kubernetes.io/config.mirror"] !== undefined;
  return (
    !isMirror &&
    !metadata?.ownerReferences?.some(({ kind, controller }) => controller && kind === "DaemonSet")
  );
}

function isUnsafeToEvict({ metadata, spec, status }: Pod): boolean {
  if (status?.phase === "Succeeded" || status?.phase === "Failed") return false;
  return (
    !metadata?.ownerReferences?.some(({ controller }) => controller) ||
    spec?.volumes?.some(({ emptyDir }) => emptyDir) === true
  );
}

/** Resolves with the reason if the eviction is blocked for now. */
async function evict({ metadata: { namespace, name = "", uid } }: Pod): Promise<string | undefined> {
  // A retried request must not evict a replacement pod with the same name.
  const deleteOptions = { preconditions: { uid } };
  const body = { apiVersion: "policy/v1", kind: "Eviction", metadata: { namespace, name }, deleteOptions };
  try {
    await requestJson(builtInPath("v1", "pods", namespace, name, "eviction"), { body, isIdempotent: true });
  } catch (error) {
    if (hasCode(error, 429)) return `${name}: ${errorMessage(error)}`;
    if (!hasCode(error, 404) && !hasCode(error, 409)) throw error;
  }
  return undefined;
}
