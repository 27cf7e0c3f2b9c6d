/** Lets a test fail a pod on a hollow node, through an annotation. */
import { timestamp } from "#kube/kinds/time.ts";
import { containerIdentity, runningStatus } from "./plan.ts";
import type { HollowPod, HollowStep } from "./plan.ts";

/** "Failed" terminates the pod. "CrashLoopBackOff" makes it unready for as long as it has the annotation. */
export const failAnnotation = "hollow.trivet.dev/fail";
const crashLoop = "CrashLoopBackOff";

export type FailureStep = HollowStep | { type: "crash"; afterMs: number };

/** Returns the step that makes the pod's status match its annotation, or undefined if it does. */
export function failureStep(pod: HollowPod): FailureStep | undefined {
  const phase = pod.status?.phase ?? "Pending";
  if (pod.metadata.deletionTimestamp !== undefined || phase === "Succeeded" || phase === "Failed")
    return undefined;
  const failure = pod.metadata.annotations?.[failAnnotation];
  if (failure === "Failed") return { type: "finish", afterMs: 0, exitCode: 1 };
  if ((failure === crashLoop) === isCrashing(pod)) return undefined;
  return { type: failure === crashLoop ? "crash" : "start", afterMs: 0 };
}

/** Ignores a status that a test has written itself. */
export function isCrashing(pod: HollowPod): boolean {
  return pod.status?.containerStatuses?.[0]?.state?.waiting?.message === waiting.message;
}

const waiting = { reason: crashLoop, message: `simulated by the annotation ${failAnnotation}` };

export function crashingStatus(pod: HollowPod, podIp: string, hostIp: string, nowMs: number): object {
  const now = timestamp(nowMs);
  return {
    ...runningStatus(pod, podIp, hostIp, nowMs),
    conditions: ["PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady"].map((type) => ({
      type,
      status: type.endsWith("Ready") ? "False" : "True",
      lastTransitionTime: now,
    })),
    containerStatuses: (pod.spec?.containers ?? []).map((each) => ({
      ...containerIdentity(pod, each),
      ready: false,
      started: false,
      restartCount: 1,
      state: { waiting },
      lastState: { terminated: { exitCode: 1, reason: "Error", startedAt: now, finishedAt: now } },
    })),
  };
}
