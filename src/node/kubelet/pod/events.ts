/** Records events for a pod or one of its containers. */
import type { EventRecorder } from "#kube/client/event-recorder.ts";
import { containerFieldPath, findContainer } from "../plan/containers.ts";
import type { Pod } from "../types.ts";

export function recordPodEvent(
  context: { recorder: EventRecorder },
  pod: Pod,
  type: "Normal" | "Warning",
  reason: string,
  message: string,
  fieldPath?: string,
): void {
  const { name, namespace, uid, resourceVersion } = pod.metadata;
  context.recorder.event(
    {
      apiVersion: "v1",
      kind: "Pod",
      name: name,
      namespace: namespace,
      uid: uid,
      ...(resourceVersion === undefined ? {} : { resourceVersion }),
      ...(fieldPath === undefined ? {} : { fieldPath }),
    },
    type,
    reason,
    message,
  );
}

export function recordContainerEvent(
  context: { recorder: EventRecorder },
  pod: Pod,
  containerName: string,
  { type, reason, message }: { type: "Normal" | "Warning"; reason: string; message: string },
): void {
  const entry = findContainer(pod.spec, containerName);
  recordPodEvent(context, pod, type, reason, message, entry && containerFieldPath(entry));
}
