/**
 * Lets end-to-end tests read, change and watch objects without starting kubectl, which costs a hundred times the CPU time
 * of a request. An object is named "NAME" or "NAMESPACE/NAME"; the namespace defaults to "default".
 */
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { objectKey } from "#kube/client/object-store.ts";
import { resourcePath } from "#kube/client/paths.ts";
import { statusError } from "#kube/client/status-error.ts";
import type { ApiClient, DeleteOptions, ListOptions, PatchType } from "#kube/client/types.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { daemonSets, events, pods } from "#kube/kinds/resources.ts";
import type { deployments, Pod, statefulSets } from "#kube/kinds/resources.ts";
import { retry } from "#lib/async/wait.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import { readBody } from "#lib/http/request.ts";

/** Generous enough for any usable host. Speed is measured by benchmarks, not by tests. */
export const waitTimeoutMs = 180_000;

/** `namespace: "*"` selects all namespaces. */
export type Selection = Pick<ListOptions, "namespace" | "labelSelector" | "fieldSelector">;
type Workload = typeof deployments | typeof statefulSets | typeof daemonSets;
type Check<Input, Result> = (input: Input) => Result | false | undefined;

export class Api {
  readonly #kubeconfig: string;
  readonly #server: string | undefined;

  /** `server` overrides the kubeconfig's API server. */
  constructor(kubeconfig: string, server?: string) {
    this.#kubeconfig = kubeconfig;
    this.#server = server;
  }

  /** Like kubectl, each call reads the kubeconfig and connects again, because tests replace keys and kill servers. */
  async withClient<T>(use: (client: ApiClient, send: HttpHandler) => Promise<T>): Promise<T> {
    const { transport: access, server } = readKubeconfig(this.#kubeconfig);
    const transport = httpsTransport({
      ...access,
      endpoints: [this.#server ?? server],
      connectTimeoutMs: 30_000,
      pingIntervalMs: 15_000,
    });
    try {
      const client = createClient({ transport: transport.handler, userAgent: "e2e", deadlineMs: 70_000 });
      return await use(client, transport.handler);
    } finally {
      await transport.close();
    }
  }

  get<T extends KubeObject>(resource: Resource<T>, key: string): Promise<T> {
    return this.withClient((client) => client.get(resource, ...splitKey(resource, key)));
  }

  /** Returns undefined if the object does not exist. */
  async find<T extends KubeObject>(resource: Resource<T>, key: string): Promise<T | undefined> {
    return (await this.list(resource, selectionOf(resource, key)))[0];
  }

  list<T extends KubeObject>(resource: Resource<T>, selection: Selection = {}): Promise<T[]> {
    return this.withClient(
      async (client) => (await client.list(resource, scoped(resource, selection))).items,
    );
  }

  /** Gets any path, like `kubectl get --raw`. */
  text(url: string, timeoutMs = waitTimeoutMs): Promise<string> {
    const [path = "", query = ""] = url.split("?");
    return this.withClient(async (_, send) => {
      const signal = AbortSignal.timeout(timeoutMs);
      const { status, body } = await send({
        method: "GET",
        path,
        query,
        headers: {},
        body: Buffer.of(),
        signal,
      });
      const text = (await readBody(body instanceof Uint8Array ? [body] : body, Infinity)).toString();
      if (status !== 200) throw statusError(status, { message: text });
      return text;
    });
  }

  logs(pod: string, query = "", timeoutMs = waitTimeoutMs): Promise<string> {
    return this.text(`${resourcePath(pods, ...splitKey(pods, pod), "log")}?${query}`, timeoutMs);
  }

  /** Applies the objects one after the other, like `kubectl apply --server-side --force-conflicts`. */
  apply(...objects: unknown[]): Promise<KubeObject[]> {
    return this.withClient(async (client) => {
      const applied: KubeObject[] = [];
      for (const object of objects as KubeObject[]) {
        const resource = await discover(client, object);
        const options = { fieldManager: "e2e", force: true };
        applied.push(
          await client.patch(resource, ...splitKey(resource, objectKey(object)), "apply", object, options),
        );
      }
      return applied;
    });
  }

  patch<T extends KubeObject>(resource: Resource<T>, key: string, patch: unknown, type: PatchType = "merge") {
    return this.withClient((client) => client.patch(resource, ...splitKey(resource, key), type, patch));
  }

  /** Like `kubectl delete`, it waits until the object is gone, unless `wait` is false. */
  async delete(
    resource: Resource,
    key: string,
    options: DeleteOptions & { wait?: boolean } = {},
  ): Promise<void> {
    const remaining = await this.withClient((client) =>
      client.delete(resource, ...splitKey(resource, key), { propagationPolicy: "Background", ...options }),
    );
    if (!remaining || options.wait === false) return;
    await this.waitForList(resource, selectionOf(resource, key), `the deletion of ${key}`, (found) =>
      found.every(({ metadata }) => metadata.uid !== remaining.metadata.uid),
    );
  }

  /**
   * Watches until `check` returns a value other than `false` or `undefined`, and returns that value. The watch outlasts
   * restarts of the API server. An error that `check` throws ends the wait.
   */
  async waitForList<T extends KubeObject, Result>(
    resource: Resource<T>,
    selection: Selection,
    description: string,
    check: Check<T[], Result>,
  ): Promise<Result> {
    const deadline = AbortSignal.timeout(waitTimeoutMs);
    const objects = new Map<string, T>();
    const watchOnce = async (client: ApiClient): Promise<Result> => {
      const options = scoped(resource, selection);
      const { items, resourceVersion } = await client.list(resource, options);
      objects.clear();
      for (const item of items) objects.set(objectKey(item), item);
      const first = check(items);
      if (first !== false && first !== undefined) return first;
      for await (const { type, object } of client.watch(resource, {
        ...options,
        resourceVersion,
        signal: deadline,
      })) {
        if (type === "DELETED") objects.delete(objectKey(object));
        else if (type !== "BOOKMARK") objects.set(objectKey(object), object);
        const result = check([...objects.values()]);
        if (result !== false && result !== undefined) return result;
      }
      throw new StatusError("Timeout", "the watch ended");
    };
    try {
      const retryOn = (error: unknown): boolean => error instanceof StatusError;
      return await retry(() => this.withClient(watchOnce), { timeoutMs: waitTimeoutMs, retryOn });
    } catch (cause) {
      if (!deadline.aborted) throw cause;
      // CI keeps only this message, so it says what the objects were waiting for.
      const states = [...objects].slice(0, 5).map(([key, { status }]) => `${key}: ${JSON.stringify(status)}`);
      const lines = [
        `timed out waiting for ${description}: ${String(cause)}`,
        ...states,
        ...(await this.warnings()),
      ];
      throw new Error(lines.join("\n"), { cause });
    }
  }

  /** Like `waitForList`, for one object, which need not exist yet. */
  waitFor<T extends KubeObject, Result>(
    resource: Resource<T>,
    key: string,
    description: string,
    check: Check<T, Result>,
  ): Promise<Result> {
    const what = `${resource.kind} ${key}: ${description}`;
    return this.waitForList(
      resource,
      selectionOf(resource, key),
      what,
      ([object]) => object && check(object),
    );
  }

  waitForCondition<T extends KubeObject>(resource: Resource<T>, key: string, type: string, status = "True") {
    return this.waitFor(
      resource,
      key,
      `${type}=${status}`,
      (each) => hasCondition(each, type, status) && each,
    );
  }

  /** Waits until the selection is not empty, and all of its objects have the condition. */
  async waitForAll(resource: Resource, type: string, selection: Selection = {}): Promise<void> {
    const isMet = (found: KubeObject[]): boolean =>
      found.length > 0 && found.every((each) => hasCondition(each, type));
    await this.waitForList(resource, selection, `all ${resource.plural} to be ${type}`, isMet);
  }

  waitForReadyPod(key: string): Promise<Pod> {
    return this.waitForCondition(pods, key, "Ready");
  }

  waitForPhase<T extends KubeObject>(resource: Resource<T>, key: string, phase: string): Promise<T> {
    return this.waitFor(resource, key, phase, (each) => statusOf(each)["phase"] === phase && each);
  }

  /** Waits for the deletion of one object, or of all selected objects. */
  async waitForDeletion(resource: Resource, target: string | Selection): Promise<void> {
    const selection = typeof target === "string" ? selectionOf(resource, target) : target;
    const description = `the deletion of ${resource.plural} ${JSON.stringify(target)}`;
    await this.waitForList(resource, selection, description, (found) => found.length === 0);
  }

  /** Waits until the workload has exactly the desired number of pods, all of them current and available. */
  async waitForRollout(resource: Workload, key: string): Promise<void> {
    await this.waitFor<KubeObject, boolean>(resource, key, "the rollout", (workload) => {
      const status = statusOf(workload);
      const [desired, ...counts] =
        resource.kind === daemonSets.kind
          ? [status["desiredNumberScheduled"], status["updatedNumberScheduled"], status["numberAvailable"]]
          : [
              (workload["spec"] as { replicas: number }).replicas,
              status["replicas"],
              status["updatedReplicas"],
              status["availableReplicas"],
            ];
      return (
        status["observedGeneration"] === workload.metadata.generation &&
        counts.every((count) => (count ?? 0) === desired)
      );
    });
  }

  /** Waits for an event whose line "TYPE REASON kind/NAME MESSAGE" matches, and returns that line. */
  waitForEvent(pattern: RegExp, selection: Selection = {}): Promise<string> {
    return this.waitForList(events, selection, `an event that matches ${pattern}`, (found) =>
      found
        .map(
          ({ type, reason, involvedObject: { kind = "", name }, message }) =>
            `${type} ${reason} ${kind.toLowerCase()}/${name} ${message}`,
        )
        .find((line) => pattern.test(line)),
    );
  }

  /** Returns the latest warning events, for the message of a failure. */
  async warnings(): Promise<string[]> {
    const found = await this.list(events, { namespace: "*", fieldSelector: "type=Warning" }).catch(() => []);
    return found
      .toSorted((a, b) => (a.lastTimestamp ?? "").localeCompare(b.lastTimestamp ?? ""))
      .slice(-12)
      .map(({ involvedObject, reason, message }) => `${involvedObject.name}: ${reason}: ${message}`);
  }
}

export function hasCondition(object: KubeObject, type: string, status = "True"): boolean {
  const conditions = statusOf(object)["conditions"] as { type: string; status: string }[] | undefined;
  return conditions?.some((each) => each.type === type && each.status === status) ?? false;
}

function statusOf(object: KubeObject): Record<string, unknown> {
  return (object["status"] ?? {}) as Record<string, unknown>;
}

function splitKey({ namespaced }: Resource, key: string): [namespace: string | undefined, name: string] {
  const [name = "", namespace = "default"] = key.split("/").toReversed();
  return [namespaced ? namespace : undefined, name];
}

function selectionOf(resource: Resource, key: string): Selection {
  const [namespace, name] = splitKey(resource, key);
  return { ...(namespace && { namespace }), fieldSelector: `metadata.name=${name}` };
}

function scoped({ namespaced }: Resource, { namespace = "default", ...selectors }: Selection): Selection {
  return namespaced && namespace !== "*" ? { ...selectors, namespace } : selectors;
}

async function discover(client: ApiClient, { apiVersion = "", kind = "" }: KubeObject): Promise<Resource> {
  const [version = "", group = ""] = apiVersion.split("/").toReversed();
  const { resources } = (await client.getPath(`${group === "" ? "/api" : "/apis"}/${apiVersion}`)) as {
    resources: { name: string; kind: string; namespaced: boolean }[];
  };
  const found = resources.find((each) => each.kind === kind && !each.name.includes("/"));
  if (found === undefined) throw new StatusError("NotFound", `${apiVersion} has no kind ${kind}`);
  return { group, version, kind, plural: found.name, namespaced: found.namespaced };
}
