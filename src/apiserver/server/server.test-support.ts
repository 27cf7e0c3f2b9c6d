/** Provides an in-process API server for tests. It serves every kind, without nodes or a network listener. */
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { buffer } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { parseExactJson } from "#lib/base/exact-json.ts";
import type { HttpUser } from "#lib/base/http.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { allKinds } from "#kube/kinds/all.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import type { ApiServerOptions } from "./options.ts";
import { createApiServer } from "./server.ts";
import type { ApiServer } from "./server.ts";

const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });

/** Uses a new memory backend by default. Await `ready()` before the first request. */
export function testServer(options: Partial<ApiServerOptions> = {}): ApiServer {
  return createApiServer({
    backend: new MemoryBackend(),
    kinds: allKinds,
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
    serviceCidr: "10.96.0.0/16",
    serviceAccounts: {
      issuer: "https://kubernetes.default.svc.cluster.local",
      privateKey: privateKey.export({ type: "pkcs8", format: "pem" }).toString(),
    },
    ...options,
  });
}

export interface JsonResponse {
  status: number;
  // oxlint-disable-next-line typescript/no-explicit-any -- responses have many shapes
  body: any;
  warnings: string[];
}

export type JsonClient = (
  method: string,
  target: string,
  body?: unknown,
  call?: { type?: string; user?: HttpUser },
) => Promise<JsonResponse>;

/** A request body that is sent without JSON encoding. */
export class RawBody {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** Returns a client that sends JSON. By default, the user is an administrator and a PATCH is a merge patch. */
export function jsonClient(api: ApiServer): JsonClient {
  return async (method, target, body, { type, user } = {}) => {
    const [path = "", query = ""] = target.split("?");
    const defaultType = method === "PATCH" ? "application/merge-patch+json" : "application/json";
    const response = await api.handler({
      method,
      path,
      query,
      headers: { accept: "application/json", "content-type": type ?? defaultType, "user-agent": "unit/1" },
      body: Buffer.from(body === undefined ? "" : body instanceof RawBody ? body.text : JSON.stringify(body)),
      signal: new AbortController().signal,
      user: user ?? { name: "admin", groups: ["system:masters"] },
    });
    const warnings = response.headers["warning"] ?? [];
    const bytes = response.body instanceof Uint8Array ? response.body : await buffer(response.body);
    return {
      status: response.status,
      body: parseExactJson(Buffer.from(bytes).toString("utf8")),
      warnings: typeof warnings === "string" ? [warnings] : [...warnings],
    };
  };
}

/** Resolves once custom resources of this group are served. */
export async function untilServed(send: JsonClient, group: string): Promise<void> {
  for (let attempt = 0; attempt < 500; attempt++) {
    const { groups } = (await send("GET", "/apis")).body as { groups: { name: string }[] };
    if (groups.some((each) => each.name === group)) return;
    await setTimeout(10);
  }
  assert.fail(`${group} is not served`);
}

/** Sends a body of any type as an administrator. A streamed response is aborted, and its text is empty. */
export async function sendRaw(
  api: ApiServer,
  method: string,
  target: string,
  type: string,
  body: string | Uint8Array,
): Promise<{ status: number; text: string }> {
  const [path = "", query = ""] = target.split("?");
  const abort = new AbortController();
  const response = await api.handler({
    method,
    path,
    query,
    headers: { accept: "application/json", "content-type": type },
    body: typeof body === "string" ? Buffer.from(body) : body,
    signal: abort.signal,
    user: { name: "admin", groups: ["system:masters"] },
  });
  abort.abort();
  const text = response.body instanceof Uint8Array ? Buffer.from(response.body).toString() : "";
  return { status: response.status, text };
}
