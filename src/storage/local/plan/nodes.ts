/**
 * Sends the local storage controllers' RPCs to a kubelet, through the API server's node proxy. A `Plan` is a generator
 * that yields API requests for the controller runtime to execute, and a `View` is the controllers' cache.
 */
import { StatusError } from "#lib/base/errors.ts";
import { requeueAfter } from "#control-plane/controllers/controller.ts";
import type { Plan, View } from "#control-plane/controllers/controller.ts";
import { isNodeReady } from "#control-plane/controllers/nodes/node-conditions.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { nodes } from "#kube/kinds/resources.ts";
import type { Node } from "#kube/kinds/resources.ts";
import { callsPath, validateCallResponse } from "./calls.ts";
import type { CallResponse, CallName, ResultOf, RequestOf } from "./calls.ts";

export const hostnameLabel = "kubernetes.io/hostname";

/** The backoff is long, because a full disk or a failed node rarely recovers quickly. */
export const backoff = { backoffFirstMs: 500, backoffLimitMs: 120_000 };

/** "unreachable" means that the outcome of the call is unknown. */
export type Outcome<T> = CallResponse<T> | { state: "unreachable"; message: string };

/** Requeues the key if the node is still working. */
export function* callNode<C extends CallName>(
  view: View,
  name: string,
  call: C,
  request: RequestOf<C>,
): Plan<Outcome<ResultOf<C>>> {
  const node = view.get(nodes, undefined, name);
  if (!isNodeReady(node))
    return { state: "unreachable", message: `node "${name}" ${node ? "is not ready" : "does not exist"}` };
  try {
    const response = yield {
      type: "post",
      resource: nodes,
      namespace: undefined,
      name,
      subresource: `proxy/${callsPath}/${call}`,
      body: request as unknown as KubeObject,
    };
    const result = validateCallResponse(call, response);
    if (result.state === "working") yield* requeueAfter(1000);
    return result.state === "failed" ? { ...result, message: `node "${name}": ${result.message}` } : result;
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    if (error.code === 404)
      return {
        state: "failed",
        message: `node "${name}" runs a kubelet that does not support local volumes`,
      };
    return { state: "unreachable", message: `node "${name}": ${error.message}` };
  }
}

/** Aborts the reconciliation, so that it is retried with backoff. */
export function retryWithBackoff(message: string): never {
  throw new StatusError("ServiceUnavailable", message);
}

/** A trigger filter: true if the node was added, removed or replaced, or if its version or readiness changed. */
export function nodeChanged(node: Node | undefined, old: Node | undefined): boolean {
  return (
    node?.metadata.uid !== old?.metadata.uid ||
    isNodeReady(node) !== isNodeReady(old) ||
    node?.status.nodeInfo?.kubeletVersion !== old?.status.nodeInfo?.kubeletVersion
  );
}

export function hostnameOf({ metadata }: Node): string {
  return metadata.labels?.[hostnameLabel] ?? metadata.name;
}
