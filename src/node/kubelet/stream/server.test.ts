/** Tests that the kubelet API explains each refused request in a form that kubectl prints. */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { defaultSettings } from "#node/config/settings.ts";
import type { AgentContext } from "../context.ts";
import { container, podOf } from "../plan/pod-fixture.test-support.ts";
import type { Pod } from "../types.ts";
import { startAgentServer } from "./server.ts";

const authority = await createAuthority("ca", 1);
const { certificate: cert, key } = await issueCertificate(authority, {
  commonName: "admin",
  organizations: ["system:masters"],
  hosts: ["127.0.0.1"],
  usages: ["server", "client"],
  validDays: 1,
});
const webPod = (uid: string, containers = [container("main")]) => podOf({ containers }, { name: "web", uid });
const runtimeError = "runtime: busy";

/** Only the pod with the UID "running" has a container and a sandbox. Returns a function that gets a Status' message. */
async function serve(t: TestContext, pods: Pod[]) {
  const fail = () => Promise.reject(new Error(runtimeError));
  const running = { containers: [{ name: "main", phase: "running" }], sandboxes: [{ ready: true }] };
  const context = {
    clock: systemClock,
    logger: { debug() {} },
    settings: { current: defaultSettings },
    cache: { view: (uid: string) => (uid === "running" ? running : { containers: [], sandboxes: [] }) },
    runtime: { exec: fail, attach: fail, portForward: fail },
  } as unknown as AgentContext;
  const node = { pods: () => pods, whenPodsKnown: () => Promise.resolve() } as Parameters<
    typeof startAgentServer
  >[2];
  const [host, ca] = ["127.0.0.1", authority.certificate];
  const server = await startAgentServer(context, { host, port: 0, cert, key, clientCa: ca }, node);
  t.after(() => server.close());
  return async (verb: string, upgrade?: string) => {
    const path = `/${verb}/shop/web/main?output=1&port=80`;
    const headers = upgrade === undefined ? {} : { connection: "Upgrade", upgrade };
    const request = get({ host, port: server.port, path, headers, ca, cert, key, agent: false });
    const [response] = (await once(request, "response")) as [IncomingMessage];
    const { kind, code, message } = (await json(response)) as { kind: string; code: number; message: string };
    assert.deepEqual([kind, code], ["Status", response.statusCode]);
    return message;
  };
}

for (const protocol of ["SPDY/3.1", "websocket"])
  test(`a refused session over ${protocol} gets a Status with the cause`, async (t) => {
    const waiting = await serve(t, [webPod("waiting")]);
    assert.equal(await waiting("exec", protocol), 'container not found ("main")');
    assert.equal(await waiting("attach", protocol), 'container not found ("main")');
    assert.equal(await waiting("portForward", protocol), "sandbox not found for pod web");
    const [absent, running] = [await serve(t, []), await serve(t, [webPod("running")])];
    for (const verb of ["exec", "attach", "portForward"]) {
      assert.equal(await absent(verb, protocol), 'pod "web" not found');
      assert.equal(await running(verb, protocol), runtimeError);
    }
  });

test("a request goes to the current pod while a force-deleted pod of that name is being removed", async (t) => {
  const messageOf = await serve(t, [
    webPod("deleted", [container("other")]),
    webPod("current"),
    webPod("orphan", []),
  ]);
  assert.match(
    await messageOf("containerLogs"),
    /"main" in pod "web" is waiting to start: ContainerCreating/,
  );
});
