/** Fixtures for configuration tests: temporary files, a reloader, and an HTTPS server that the files can refer to. */
import { writeFileSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import https from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { stringify } from "yaml";
import type { Clock } from "#lib/base/ports.ts";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import type { ConfigFile } from "./input-file.ts";
import { ConfigReloader } from "./reloader.ts";

/** Returns a function that writes a text, or an object as YAML, and returns the path. */
export function scratchFiles(t: TestContext): (name: string, content: string | object) => string {
  const directory = temporaryDirectory(t);
  return (name, content) => {
    const path = join(directory, name);
    writeFileSync(path, typeof content === "string" ? content : stringify(content), { mode: 0o600 });
    return path;
  };
}

export function testReloader(t: TestContext, clock: Clock, readFile?: (path: string) => Promise<ConfigFile>) {
  const events: string[] = [];
  const errors: string[] = [];
  const logger = { debug() {}, info() {}, warn() {}, error: (message: string) => void errors.push(message) };
  const reloader = new ConfigReloader(
    {
      clock,
      logger,
      node: "n",
      onEvent: (...all) => events.push(all.join(" ")),
    },
    readFile,
  );
  t.after(() => reloader.close());
  return { reloader, events, errors };
}

/** The return value is sent as JSON. A handler returns undefined if it writes the response itself or never responds. */
export type RemoteHandler = (body: string, request: IncomingMessage, response: ServerResponse) => unknown;

let pki: ReturnType<typeof loopbackPki> | undefined;

export async function startRemote(t: TestContext, handler: RemoteHandler) {
  const tls = await (pki ??= loopbackPki());
  const server = https.createServer(
    { ...tls, requestCert: true, rejectUnauthorized: false },
    (request, response) => {
      text(request).then(
        (body) => {
          const result = handler(body, request, response);
          if (result !== undefined) response.end(JSON.stringify(result));
        },
        () => response.destroy(),
      );
    },
  );
  const close = (): void => server.close().closeAllConnections();
  t.after(close);
  const port = await listenOnFreePort(server);
  const url = `https://127.0.0.1:${port}`;
  const kubeconfig = (user = {}, cluster: object = { "certificate-authority-data": btoa(tls.ca) }) => ({
    clusters: [{ name: "c", cluster: { server: url, ...cluster } }],
    users: [{ name: "u", user }],
    contexts: [{ name: "hook", context: { cluster: "c", user: "u" } }],
    "current-context": "hook",
  });
  return { ...tls, url, kubeconfig, close };
}

export async function loopbackPki(): Promise<{ ca: string; cert: string; key: string }> {
  const authority = await createAuthority("remote-ca", 1);
  const { certificate, key } = await issueCertificate(authority, {
    commonName: "remote",
    hosts: ["127.0.0.1"],
    usages: ["server", "client"],
    validDays: 1,
  });
  return { ca: authority.certificate, cert: certificate, key };
}
