/**
 * Executes the actions that plans yield. Every write carries the leader's term as a fencing token, and its response is
 * applied to the shared view immediately. The executor makes no decisions and never retries.
 */
import { createHash, createHmac } from "node:crypto";
import { createEventRecorder, targetOf } from "#kube/client/event-recorder.ts";
import type { EventRecorder } from "#kube/client/event-recorder.ts";
import { listPages } from "#kube/client/list-pages.ts";
import { metadataListType, queryString, resourcePath } from "#kube/client/paths.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { Action, Controller, Discovery, Page } from "#control-plane/controllers/controller.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { ExpressionWarning } from "#kube/kinds/types/admissionregistration-v1.d.ts";
import type { ListMeta } from "#kube/kinds/types/meta-v1.d.ts";
import type { CertificateSigner, ManagerOptions } from "./options.ts";
import { onlyMetadata } from "./shared-view.ts";
import type { SharedView } from "./shared-view.ts";

export interface ExecutorOptions {
  client: ApiClient;
  view: SharedView;
  clock: Clock;
  logger: Logger;
  fenceTerm: number;
  /** The field manager of all writes. */
  fieldManager?: string;
  certificates?: CertificateSigner | undefined;
  checkPolicyTypes?: ((policy: KubeObject) => readonly ExpressionWarning[]) | undefined;
  probePort?: ManagerOptions["probePort"];
  discover(): Promise<Discovery>;
}

export class Executor {
  readonly #options: ExecutorOptions;
  readonly #recorders = new Map<string, EventRecorder>();

  constructor(options: ExecutorOptions) {
    this.#options = options;
  }

  recorder(component: string): EventRecorder {
    return this.#recorders.getOrInsertComputed(component, () => {
      const { client, clock, logger } = this.#options;
      return createEventRecorder({ client, clock, logger, component });
    });
  }

  /** `requeue` is called for a requeueAfter action. */
  async execute(
    action: Action,
    { name: controllerName, eventSource = controllerName }: Pick<Controller, "name" | "eventSource">,
    requeue: (delayMs: number, isRetry: boolean) => void,
  ): Promise<unknown> {
    // By default, the field manager is the controller's name for server-side apply, and otherwise the user agent.
    const isApplied = action.type === "patch" && action.patchType === "apply";
    const { client, fenceTerm, fieldManager = isApplied ? controllerName : undefined } = this.#options;
    const write = { fenceTerm, ...(fieldManager && { fieldManager }), ...(isApplied && { force: true }) };
    switch (action.type) {
      case "get":
        if (action.subresource !== undefined) {
          const { resource, namespace, name, subresource } = action;
          return await client.getPath(resourcePath(resource, namespace, name, subresource));
        }
        return await client.get(action.resource, action.namespace, action.name);
      case "getPath":
        return await client.getPath(action.path, { query: queryString(action.query) });
      case "list":
        return await this.#list(action);
      case "listPage":
        return await this.#listPage(action);
      case "create":
        return this.#applyToView(action, await client.create(action.resource, action.object, write));
      case "update":
        return this.#applyToView(
          action,
          await client.update(action.resource, action.object, {
            ...write,
            ...(action.subresource === undefined ? {} : { subresource: action.subresource }),
          }),
        );
      case "patch":
        return this.#applyToView(
          action,
          await client.patch(action.resource, action.namespace, action.name, action.patchType, action.patch, {
            ...write,
            ...(action.fieldManager === undefined ? {} : { fieldManager: action.fieldManager }),
            ...(action.subresource === undefined ? {} : { subresource: action.subresource }),
          }),
        );
      case "delete":
        return await this.#delete(action);
      case "deleteCollection":
        return await client.deleteCollection(action.resource, { namespace: action.namespace, fenceTerm });
      case "post":
        return await client.post(
          action.resource,
          action.namespace,
          action.name,
          action.subresource,
          action.body,
          write,
        );
      case "readCertificateRequest":
        return await this.#signer().read(action.pem);
      case "signCertificate":
        return await this.#signer().sign(action);
      case "digest": {
        const hash = action.key === undefined ? createHash("sha256") : createHmac("sha256", action.key);
        return hash.update(action.text).digest(action.encoding);
      }
      case "checkPolicyTypes":
        return this.#options.checkPolicyTypes?.(action.policy) ?? [];
      case "discover":
        return await this.#options.discover();
      case "probePorts":
        return await Promise.all(
          action.targets.map(
            async ({ address, port }) => (await this.#options.probePort?.(address, port)) ?? "unreachable",
          ),
        );
      case "event": {
        const { object, eventType, reason, message } = action;
        this.recorder(eventSource).event(targetOf(object), eventType, reason, message);
        return undefined;
      }
      case "requeueAfter":
        requeue(action.delayMs, action.isRetry === true);
        return undefined;
      default:
        return action satisfies never;
    }
  }

  async #list({
    resource,
    namespace,
    labelSelector,
    isMetadataOnly,
  }: Action & { type: "list" }): Promise<KubeObject[]> {
    const objects: KubeObject[] = [];
    const options = {
      ...(namespace === undefined ? {} : { namespace }),
      ...(labelSelector === undefined ? {} : { labelSelector }),
      isMetadataOnly: isMetadataOnly === true,
    };
    for await (const { items } of listPages(this.#options.client, resource, options))
      for (const item of items) objects.push(isMetadataOnly ? onlyMetadata(resource, item) : item);
    return objects;
  }

  async #listPage(action: Action & { type: "listPage" }): Promise<Page> {
    const { resource, limit, continue: token = "", isMetadataOnly } = action;
    const { metadata, items } = (await this.#options.client.getPath(resourcePath(resource, undefined), {
      query: queryString({ limit: String(limit), ...(token === "" ? {} : { continue: token }) }),
      ...(isMetadataOnly && { accept: metadataListType }),
    })) as { metadata: ListMeta; items: KubeObject[] | null };
    return {
      items: items ?? [],
      resourceVersion: metadata.resourceVersion ?? "",
      next: metadata.continue || undefined,
      remaining: Number(metadata.remainingItemCount ?? 0),
    };
  }

  #signer(): CertificateSigner {
    const { certificates } = this.#options;
    if (certificates === undefined) throw new Error("no certificate signer is configured");
    return certificates;
  }

  #applyToView(action: Action & { type: "create" | "update" | "patch" }, response: KubeObject): KubeObject {
    if (action.type === "create" || action.subresource === undefined || action.subresource === "status") {
      this.#options.view.apply(action.resource, response);
    }
    // Plans use the response like a cached object, and expect it to have a status.
    if ("status" in action.resource || response["spec"] !== undefined) response["status"] ??= {};
    return response;
  }

  async #delete(action: Action & { type: "delete" }): Promise<void> {
    const { client, view, fenceTerm } = this.#options;
    const { resource, object, propagation, gracePeriodSeconds, resourceVersion } = action;
    const { namespace, name, uid } = object.metadata;
    const remaining = await client.delete(resource, namespace, name ?? "", {
      ...(propagation === undefined ? {} : { propagationPolicy: propagation }),
      ...(gracePeriodSeconds === undefined ? {} : { gracePeriodSeconds }),
      preconditions: {
        ...(uid === undefined ? {} : { uid }),
        ...(resourceVersion === undefined ? {} : { resourceVersion }),
      },
      fenceTerm,
    });
    if (remaining !== undefined && isStillTerminating(remaining)) view.apply(resource, remaining);
    else view.forget(resource, object);
  }
}

/** Returns true if the object still exists after the delete request. */
function isStillTerminating(object: KubeObject): boolean {
  const { deletionTimestamp, deletionGracePeriodSeconds = 0, finalizers = [] } = object.metadata;
  if (deletionTimestamp === undefined) return false;
  return deletionGracePeriodSeconds > 0 || finalizers.length > 0 || object.kind === "Namespace";
}
