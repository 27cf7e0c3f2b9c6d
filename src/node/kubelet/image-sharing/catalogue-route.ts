/**
 * Serves POST /trivet/v1/images/{offer,approve,remove} on the API server. This is the only way for a worker to change
 * the catalogue of shared images. Each request returns the catalogue's ConfigMap.
 */
import * as v from "valibot";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpHandler, HttpRequest, HttpResponse } from "#lib/base/http.ts";
import type { Clock } from "#lib/base/ports.ts";
import {
  catalogueFromConfigMap,
  catalogueKey,
  catalogueName,
  catalogueNamespace,
  cataloguePath,
} from "#kube/contracts/shared-images.ts";
import type { Catalogue } from "#kube/contracts/shared-images.ts";
import { listPages } from "#kube/client/list-pages.ts";
import type { Client } from "#kube/client/types.ts";
import { fullImageName } from "../plan/image-policy.ts";
import { Semaphore } from "#lib/async/semaphore.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { isObject } from "#lib/base/json.ts";
import { nodeNameOf } from "#kube/contracts/node-identity.ts";
import { configMaps, nodes, pods } from "#kube/kinds/resources.ts";
import type { ConfigMap, Pod } from "../types.ts";
import { validateImport, withApproval, withOffer, withRemoval } from "./catalogue-rules.ts";

type Change = (catalogue: Catalogue) => Catalogue;

/** An import newer than this wins regardless of timestamps, because the user has just requested it. */
const lateThresholdMs = 5_000;
const maxAttempts = 10;

/** `client` must have administrator rights. The add-on declares who may use each path. */
export function catalogueRoute(client: Client, clock: Pick<Clock, "nowMs">): HttpHandler {
  const lock = new Semaphore(1);
  return async (request) => {
    try {
      const change = await parseChange(client, request, clock.nowMs());
      return jsonResponse(200, await lock.use(() => updateCatalogue(client, change)));
    } catch (error) {
      if (error instanceof StatusError) return jsonResponse(error.code, error.toStatus());
      throw error;
    }
  };
}

async function parseChange(client: Client, request: HttpRequest, nowMs: number): Promise<Change> {
  const verb = request.path.slice(cataloguePath.length);
  const worker = request.user && nodeNameOf(request.user);
  const body = bodyOf(request);
  if (verb === "/offer") {
    const ageMs = Number.isSafeInteger(body["ageMs"]) ? Math.max(0, Number(body["ageMs"])) : 0;
    const image = { ...validateImport(body["image"]), atMs: nowMs - ageMs };
    const byWorker = worker !== undefined;
    if (byWorker && image.node !== worker)
      throw new StatusError("Forbidden", "a node may only offer its own imports");
    const isNameInUse = byWorker && (await isUsedElsewhere(client, image.name, worker));
    return (catalogue) =>
      withOffer(catalogue, { image, byWorker, isNameInUse, isLate: ageMs > lateThresholdMs });
  }
  if (typeof body["name"] !== "string") throw new StatusError("BadRequest", "an image name is required");
  const name = fullImageName(body["name"]);
  if (verb === "/approve") return (catalogue) => withApproval(catalogue, name, String(body["digest"]), nowMs);
  if (verb === "/remove") return (catalogue) => withRemoval(catalogue, name, nowMs);
  throw new StatusError("NotFound", `path ${request.path} not found`);
}

/** A Node lists only its 50 largest images, so pods are checked too. Pods still waiting for the image are ignored. */
async function isUsedElsewhere(client: Client, name: string, worker: string): Promise<boolean> {
  const { items } = await client.list(nodes);
  const others = items.filter(({ metadata }) => metadata.name !== worker);
  if (others.length === items.length)
    throw new StatusError("Forbidden", `node "${worker}" is not in this cluster`);
  if (others.some(({ status }) => status?.images?.some(({ names }) => names?.includes(name)))) return true;
  for await (const page of listPages(client, pods))
    if (page.items.some((pod) => pod.spec.nodeName !== worker && hasRun(pod, name))) return true;
  return false;
}

function hasRun({ spec, status }: Pod, name: string): boolean {
  const statuses = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
  // After a pod's image changes, the status reports the previous image while the container is waiting.
  const started = statuses.filter(
    ({ imageID, state }) => imageID && !state?.waiting?.reason?.includes("Image"),
  );
  return [...(spec.initContainers ?? []), ...spec.containers].some(
    (container) =>
      fullImageName(container.image ?? "") === name && started.some((each) => each.name === container.name),
  );
}

async function updateCatalogue(client: Client, change: Change): Promise<ConfigMap> {
  for (let attempt = 1; ; attempt++) {
    const stored = await client.get(configMaps, catalogueNamespace, catalogueName);
    const data = { [catalogueKey]: JSON.stringify(change(catalogueFromConfigMap(stored))) };
    try {
      return await client.update<ConfigMap>(configMaps, { ...stored, data });
    } catch (error) {
      if (!(error instanceof StatusError && error.reason === "Conflict") || attempt === maxAttempts)
        throw error;
    }
  }
}

function bodyOf({ body }: HttpRequest): Record<string, unknown> {
  const fields = tryParseJson(v.unknown(), body);
  if (fields === undefined) throw new StatusError("BadRequest", "the request body is not valid JSON");
  return isObject(fields) ? fields : {};
}

function jsonResponse(status: number, value: object): HttpResponse {
  return {
    status,
    headers: { "content-type": "application/json" },
    body: Buffer.from(JSON.stringify(value)),
  };
}
