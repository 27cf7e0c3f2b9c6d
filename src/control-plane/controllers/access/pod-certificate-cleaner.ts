/** Deletes every PodCertificateRequest after 15 minutes. A kubelet that still waits then creates another. */
import { podCertificateRequests } from "#kube/kinds/resources.ts";
import { ignoreNotFound, isAddOrDelete, on, remove, requeueAfter, self, splitKey } from "../controller.ts";
import type { Controller } from "../controller.ts";

const ttlMs = 15 * 60_000;

export const podCertificateCleanerController: Controller = {
  name: "podcertificaterequest-cleaner-controller",
  triggers: [on(podCertificateRequests, self, isAddOrDelete)],
  writes: [podCertificateRequests],
  *plan(view, key, nowMs) {
    const { namespace, name } = splitKey(key);
    const request = view.get(podCertificateRequests, namespace, name);
    if (request === undefined || request.metadata.deletionTimestamp !== undefined) return;
    const leftMs = Date.parse(request.metadata.creationTimestamp ?? "") + ttlMs - nowMs;
    if (leftMs > 0) yield* requeueAfter(leftMs);
    else yield* ignoreNotFound(remove(podCertificateRequests, request));
  },
};
