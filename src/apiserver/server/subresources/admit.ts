/** Runs admission for requests whose body is not stored: objects posted to subresources, and connections. */
import * as v from "valibot";
import { attributesOf, requirePermission } from "#apiserver/auth/authorizer.ts";
import type { Decoded } from "#kube/kinds/decode.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { ApiCore, ResourceRequest } from "../api-core.ts";
import { isTrue } from "#apiserver/auth/request-info.ts";
import { optionsForAdmission } from "../rest/write-options.ts";
import type { WriteOptions } from "../rest/write-options.ts";
import { admissionContext } from "../rest/write.ts";
import { assert } from "#lib/base/assert.ts";
import { badRequest, internalError } from "#lib/base/status.ts";
import { goIntegerProblem } from "#kube/kinds/go/strconv.ts";
import type { ExpectedKind } from "#apiserver/codec/body.ts";

/** Admits a Binding, an Eviction or a TokenRequest. Plugins may mutate the object in place. */
export async function admitPosted(
  core: ApiCore,
  request: ResourceRequest,
  posted: { name: string; object: KubeObject; bodyKind: ExpectedKind; options: WriteOptions },
): Promise<void> {
  const { options, bodyKind, ...subject } = posted;
  const admission = {
    ...admissionContext(request),
    ...subject,
    subresourceKind: bodyKind,
    operation: "CREATE" as const,
    subresource: request.info.subresource,
    old: undefined,
    dryRun: options.dryRun,
    options: optionsForAdmission("CreateOptions", options),
  };
  await core.admission.admit(admission);
  await core.admission.validate(admission);
}

const streams = ["stdin", "stdout", "stderr", "tty"] as const;
const connectOptionsSchema = v.object({
  ...v.entriesFromList(streams, v.optional(v.boolean())),
  container: v.optional(v.string()),
  command: v.optional(v.array(v.string())),
  ports: v.optional(v.array(v.pipe(v.number(), v.integer()))),
  path: v.optional(v.string()),
});
type ConnectOptions = v.InferOutput<typeof connectOptionsSchema>;

/** Admits an exec, attach, port-forward or proxy request. Returns it with the options that webhooks have changed. */
export async function admitConnection(core: ApiCore, request: ResourceRequest): Promise<ResourceRequest> {
  const { info, resource } = request;
  const kind = resource.kind.subresources?.[info.subresource]?.responseKind?.kind;
  assert(kind !== undefined, "a connect subresource has an options kind");
  // A WebSocket handshake is a GET, but read permission must not grant access to a pod's containers.
  const isSession = info.subresource !== "proxy" || (info.resource === "nodes" && request.isUpgrade);
  if (isSession && info.verb !== "create")
    await requirePermission(core.authorizer, { ...attributesOf(request.user, info), verb: "create" });
  const admission = {
    ...admissionContext(request),
    operation: "CONNECT" as const,
    subresource: info.subresource,
    name: info.name,
    subresourceKind: { group: "", version: "v1", kind, schemaName: "", decode: decodeOptions },
    object: { kind, apiVersion: "v1", metadata: {}, ...optionsOf(request) },
    old: undefined,
    dryRun: false,
  };
  await core.admission.admit(admission);
  await core.admission.validate(admission);
  return withOptions(request, admission.object);
}

function optionsOf({ info, query }: ResourceRequest): ConnectOptions {
  if (info.subresource === "proxy")
    return info.parts.length > 3 ? { path: info.parts.slice(3).join("/") } : {};
  if (info.subresource === "portforward") {
    const ports = query.getAll("ports").flatMap((each) => each.split(","));
    const problem = ports.map((each) => goIntegerProblem(each, "Uint")).find(Boolean);
    if (problem !== undefined) throw badRequest(`cannot convert to []int32: ${problem}`);
    return ports.length === 0 ? {} : { ports: ports.map(Number) };
  }
  const [container, command] = [query.get("container"), query.getAll("command")];
  return {
    ...Object.fromEntries(streams.filter((each) => isTrue(query.get(each))).map((each) => [each, true])),
    ...(container === null ? {} : { container }),
    ...(command.length === 0 ? {} : { command }),
  };
}

/** Drops the unknown fields of a webhook's result. */
function decodeOptions({ kind, apiVersion, ...options }: Record<string, unknown>): Decoded {
  const { success, output, issues } = v.safeParse(connectOptionsSchema, options);
  if (!success) throw internalError(new Error(v.summarize(issues)));
  return { object: { kind, apiVersion, ...output }, errors: [], unknownFields: [] };
}

function withOptions(request: ResourceRequest, options: ConnectOptions): ResourceRequest {
  const { info } = request;
  if (info.subresource === "proxy") {
    const { path = "" } = options;
    if (path === info.parts.slice(3).join("/")) return request;
    const parts = [...info.parts.slice(0, 3), ...path.split("/").filter((each) => each !== "")];
    return { ...request, info: { ...info, parts } };
  }
  const query = new URLSearchParams();
  for (const each of streams) if (options[each]) query.set(each, "true");
  if (options.container !== undefined) query.set("container", options.container);
  for (const each of options.command ?? []) query.append("command", each);
  if (options.ports?.length) query.set("ports", options.ports.join(","));
  return { ...request, query };
}
