/**
 * Tests ingress proxy behaviour that only browsers rely on. `cluster.test.ts` uses a real browser.
 *
 * `../ingress.test.ts` runs these cases. Its fixture, `stage`, has an API server, Trivet's ingress controller and a
 * real nginx proxy. The Services v1, v2 and v3 are echo servers.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:tls";
import type { SecureVersion } from "node:tls";
import { expectResponses } from "./clients.ts";
import { ingress } from "./ingresses.ts";
import { gateway, route, rule } from "./scenarios.ts";
import type { Scenarios } from "./scenarios.ts";
import { addresses } from "./stage.ts";

export const browserScenarios: Scenarios = {
  async "TLS sessions are resumed by every worker, also after a reload"(stage) {
    const tls = [{ hosts: ["a.test"], secretName: "a" }];
    await stage.apply(await stage.tlsSecret("a", "a.test"), ingress("web", ["a.test/*=v1"], {}, { tls }));
    await expectResponses(["https://a.test/", { pod: "v1", certificate: "a.test" }]);
    const versions = ["TLSv1.2", "TLSv1.3"] as const;
    const sessions = await Promise.all(versions.map(async (each) => (await visit(each)).session));
    async function expectResumption(): Promise<void> {
      for (const [index, version] of versions.entries())
        for (let round = 0; round < 8; round++)
          assert.ok((await visit(version, sessions[index])).isResumed, `${version}, visit ${round}`);
    }
    await expectResumption();
    await stage.apply(gateway("gw", { high: { port: 8080 } }), route("r", [rule("/", "v2")]));
    await expectResponses(["a.test:8080/", "v2"]);
    await expectResumption();
  },
};

/** Waits for a response, because TLS 1.3 sends the session ticket after the handshake. */
async function visit(
  maxVersion: SecureVersion,
  previousSession?: Buffer,
): Promise<{ session: Buffer | undefined; isResumed: boolean }> {
  let session = previousSession;
  const options = { host: addresses.node, port: 443, servername: "a.test", rejectUnauthorized: false };
  const socket = connect({ ...options, maxVersion, session }).on(
    "session",
    (each: Buffer) => (session = each),
  );
  await once(socket, "secureConnect");
  const isResumed = socket.isSessionReused();
  socket.resume().write("GET / HTTP/1.1\r\nHost: a.test\r\nConnection: close\r\n\r\n");
  await once(socket, "close");
  return { session, isResumed };
}
