/**
 * Runs an aggregated API server for tests. It uses HTTPS and requires a front proxy client certificate. It serves
 * `flavors` in sample.example.com/v1, with watches and upgrades, and one external metric.
 */
import https from "node:https";
import type { IncomingMessage } from "node:http";
import type { TLSSocket } from "node:tls";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";

export interface ExtensionServer {
  port: number;
  caBundle: string;
  /** The requests received so far, each with the common name of its client certificate. */
  readonly requests: { path: string; headers: IncomingMessage["headers"]; client: string }[];
  /** While this is set, the server responds with 500. */
  isBroken: boolean;
  close(): void;
}

const group = "sample.example.com";

export async function startExtensionServer(frontProxyCa: string): Promise<ExtensionServer> {
  const authority = await createAuthority("extensions", 1);
  const hosts = ["ext.default.svc"];
  const identity = await issueCertificate(authority, {
    commonName: "ext",
    hosts,
    usages: ["server"],
    validDays: 1,
  });
  const tls = { key: identity.key, cert: identity.certificate, ca: frontProxyCa, requestCert: true };
  const server = https.createServer({ ...tls, rejectUnauthorized: true }, (request, response) => {
    const [path = "", query = ""] = (request.url ?? "").split("?");
    const { subject } = (request.socket as TLSSocket).getPeerCertificate();
    running.requests.push({ path, headers: request.headers, client: String(subject.CN) });
    if (running.isBroken) {
      response.writeHead(500).end();
      return;
    }
    const found = responses[path];
    response.writeHead(found === undefined ? 404 : 200, { "content-type": "application/json" });
    if (!query.includes("watch=true")) {
      response.end(JSON.stringify(found ?? { kind: "Status", message: "not here" }));
      return;
    }
    // The response stays open, so a proxy that buffers would never deliver the event.
    response.write(`${JSON.stringify({ type: "ADDED", object: flavor("salt") })}\n`);
  });
  server.on("upgrade", (request, socket) => {
    const user = String(request.headers["x-remote-user"]);
    socket.write("HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: echo\r\n\r\n");
    socket.write(`hello ${user}\n`);
    socket.on("data", (data: Buffer) => socket.write(data));
    socket.on("error", () => socket.destroy());
  });
  const port = await listenOnFreePort(server);
  const running: ExtensionServer = {
    port,
    caBundle: Buffer.from(authority.certificate).toString("base64"),
    requests: [],
    isBroken: false,
    close() {
      server.closeAllConnections();
      server.close();
    },
  };
  return running;
}

function flavor(name: string): KubeObject {
  return { apiVersion: `${group}/v1`, kind: "Flavor", metadata: { name, namespace: "default" } };
}

const responses: Readonly<Record<string, unknown>> = {
  [`/apis/${group}/v1`]: {
    kind: "APIResourceList",
    apiVersion: "v1",
    groupVersion: `${group}/v1`,
    resources: [
      { name: "flavors", singularName: "flavor", namespaced: true, kind: "Flavor", verbs: ["get", "list"] },
      { name: "pods/taste", singularName: "", namespaced: true, kind: "Taste", verbs: ["get"] },
    ],
  },
  [`/apis/${group}/v1/namespaces/default/flavors`]: {
    kind: "FlavorList",
    apiVersion: `${group}/v1`,
    metadata: {},
    items: [flavor("salt")],
  },
  "/apis/external.metrics.k8s.io/v1beta1": {
    kind: "APIResourceList",
    apiVersion: "v1",
    groupVersion: "external.metrics.k8s.io/v1beta1",
    resources: [{ name: "queue", namespaced: true, kind: "ExternalMetricValueList", verbs: ["get"] }],
  },
  "/apis/external.metrics.k8s.io/v1beta1/namespaces/default/queue": {
    kind: "ExternalMetricValueList",
    apiVersion: "external.metrics.k8s.io/v1beta1",
    metadata: {},
    items: [{ metricName: "queue", metricLabels: {}, timestamp: "2026-01-01T00:00:00Z", value: "12" }],
  },
  "/openapi/v3": {
    paths: { [`apis/${group}/v1`]: { serverRelativeURL: `/openapi/v3/apis/${group}/v1?hash=1` } },
  },
  [`/openapi/v3/apis/${group}/v1`]: { openapi: "3.0.0", info: { title: "sample" }, paths: {} },
  "/openapi/v2": {
    swagger: "2.0",
    paths: { [`/apis/${group}/v1/flavors`]: { get: {} }, "/version/": { get: { tags: ["not ours"] } } },
    definitions: { "com.example.Flavor": { type: "object" } },
  },
};
