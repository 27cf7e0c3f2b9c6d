/** Starts an in-process API server with configured authentication or authorization and a manual clock. */
import type { TestContext } from "node:test";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { testReloader } from "#kube/config-file/config-file.test-support.ts";
import type { Clock } from "#lib/base/ports.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import type { AuthSettings } from "./configured-auth.ts";
import { startConfiguredAuth } from "./configured-auth.ts";

export const ownIssuer = "https://kubernetes.default.svc.cluster.local";
export const apiVersion = "apiserver.config.k8s.io/v1";

export async function serverWith(t: TestContext, settings: AuthSettings) {
  const time = { nowMs: 1_900_000_000_000 };
  const clock: Clock = {
    nowMs: () => time.nowMs,
    monotonicMs: () => time.nowMs,
    setTimer(_, callback) {
      const immediate = setImmediate(callback);
      return { cancel: () => clearImmediate(immediate) };
    },
  };
  const { reloader, events } = testReloader(t, { ...clock, setTimer: () => ({ cancel() {} }) });
  const api = testServer({
    configuredAuth: await startConfiguredAuth(settings, {
      issuer: ownIssuer,
      reloader,
      clock,
      logger: silentLogger,
    }),
    bootstrap: false,
  });
  t.after(() => api.close());
  const send = jsonClient(api);
  const review = async (token: string, audiences?: string[]) =>
    (await send("POST", "/apis/authentication.k8s.io/v1/tokenreviews", { spec: { token, audiences } })).body
      .status;
  /** Returns the response as "STATUS BODY". */
  async function get(target: string, overrides: object = {}): Promise<string> {
    const [path = "", query = ""] = target.split("?");
    const { status, body } = await api.handler({
      method: "GET",
      path,
      query,
      headers: {},
      body: new Uint8Array(),
      signal: t.signal,
      ...overrides,
    });
    return `${status} ${Buffer.from(body as Uint8Array).toString()}`;
  }
  return { api, time, reloader, events, send, review, get };
}
