/** Keeps the objects while a test restarts the API server, by handing them to the process of `etcd-main.ts`. */
import { urlToHttpOptions } from "node:url";
import * as v from "valibot";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { openRequest, send } from "#lib/http/request.ts";
import type { BufferedResponse } from "#lib/http/request.ts";

const stateSchema = v.object({
  revision: v.number(),
  kvs: v.array(
    v.object({
      key: v.string(),
      value: v.pipe(
        v.string(),
        v.transform((base64) => Buffer.from(base64, "base64")),
      ),
      createRevision: v.number(),
      modRevision: v.number(),
      version: v.number(),
      lease: v.literal("0"),
    }),
  ),
});

export interface SavedState {
  backend: MemoryBackend;
  /** Saves the objects, and lets another API server use them. */
  release(): Promise<void>;
}

/** With a real etcd, which `TEST_ASSET_KUBE_APISERVER` leaves in place, the backend starts empty and is not saved. */
export async function acquireState(etcdUrl: string): Promise<SavedState> {
  const { status, body } = await call(etcdUrl, "POST");
  const backend = new MemoryBackend(
    status === 200 ? v.parse(stateSchema, JSON.parse(body.toString())) : undefined,
  );
  return {
    backend,
    async release() {
      if (status === 404) return;
      const { revision, kvs } = await backend.range({ key: "\0", end: "\0" });
      const encoded = kvs.map((kv) => ({ ...kv, value: Buffer.from(kv.value).toString("base64") }));
      await call(etcdUrl, "PUT", JSON.stringify({ revision, kvs: encoded }));
    },
  };
}

async function call(etcdUrl: string, method: string, body?: string): Promise<BufferedResponse> {
  try {
    const request = openRequest({
      ...urlToHttpOptions(new URL("/trivet/state", etcdUrl)),
      protocol: "http:",
      method,
      agent: false,
    });
    const response = await send(request, { body, timeoutMs: 10_000, maxBytes: 500 << 20 });
    if (response.status >= 300 && response.status !== 404) throw new Error(response.body.toString());
    return response;
  } catch (cause) {
    const verb = method === "PUT" ? "save" : "load";
    throw new Error(`failed to ${verb} the objects at ${etcdUrl}: ${errorMessage(cause)}`, { cause });
  }
}
