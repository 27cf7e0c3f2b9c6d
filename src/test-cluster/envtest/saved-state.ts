/** Keeps the objects while a test restarts the API server, by handing them to the process of `etcd-main.ts`. */
import { request } from "node:http";
import type { IncomingMessage } from "node:http";
import { text } from "node:stream/consumers";
import * as v from "valibot";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { errorMessage } from "#lib/base/errors.ts";

const timeoutMs = 10_000;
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
  const { status, body } = await send(etcdUrl, "POST");
  const backend = new MemoryBackend(status === 200 ? v.parse(stateSchema, JSON.parse(body)) : undefined);
  return {
    backend,
    async release() {
      if (status === 404) return;
      const { revision, kvs } = await backend.range({ key: "\0", end: "\0" });
      const encoded = kvs.map((kv) => ({ ...kv, value: Buffer.from(kv.value).toString("base64") }));
      await send(etcdUrl, "PUT", JSON.stringify({ revision, kvs: encoded }));
    },
  };
}

async function send(
  etcdUrl: string,
  method: string,
  content?: string,
): Promise<{ status: number; body: string }> {
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = { method, agent: false, signal: AbortSignal.timeout(timeoutMs) };
      request(`${etcdUrl}/trivet/state`, options, resolve).on("error", reject).end(content);
    });
    const [status, body] = [response.statusCode ?? 0, await text(response)];
    if (status >= 300 && status !== 404) throw new Error(body);
    return { status, body };
  } catch (cause) {
    const verb = method === "PUT" ? "save" : "load";
    throw new Error(`failed to ${verb} the objects at ${etcdUrl}: ${errorMessage(cause)}`, { cause });
  }
}
