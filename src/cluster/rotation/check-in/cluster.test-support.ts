/** Test fixture: a worker or witness that has joined, and control-plane nodes that serve its check-ins over TLS. */
import { X509Certificate } from "node:crypto";
import type { TestContext } from "node:test";
import * as v from "valibot";
import { testServer } from "#apiserver/server/server.test-support.ts";
import type { JoinResponse } from "#cluster/membership/join-messages.ts";
import { createTestCluster } from "#cluster/membership/management.test-support.ts";
import { createSuccessor } from "#cluster/pki/authorities.ts";
import { createRequest, issueCertificate } from "#cluster/pki/certificates.ts";
import { readIssuedKeys, writeJoinedKeys } from "#cluster/pki/issued-keys.ts";
import type { IssuedKeys, IssuedRole } from "#cluster/pki/issued-keys.ts";
import { NodeConnections } from "#cluster/pki/node-connections.ts";
import { acceptsCertificate, credentialPrefix } from "#cluster/pki/node-credentials.ts";
import type { Phase } from "#cluster/pki/phases.ts";
import { trustOf } from "#cluster/pki/trust.ts";
import type { Trust } from "#cluster/pki/trust.ts";
import { withStatusErrors } from "#cluster/state/management-route.ts";
import { readStored, writeStored } from "#cluster/state/stored-json.ts";
import type { DeclaredRoute, HttpHandler } from "#lib/base/http.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { readReports, rotationKey } from "../records.ts";
import { sendCheckIn } from "./client.ts";
import { checkInPath } from "./route.ts";
import { serveCheckIn } from "./server.ts";

const { authorities: first } = await createTestCluster();
const second = await createSuccessor(first, 0);
export const generations = [first, second, await createSuccessor(second, 0)] as const;
export const identity = { name: "n2", address: "10.0.0.2" };
export const recordKey = credentialPrefix + identity.name;

export function trustAt(generation: number, phase: Phase): Trust {
  return trustOf({ position: { generation, phase, isImmediate: false }, generations: [...generations] });
}

export async function startCluster(t: TestContext, role: IssuedRole) {
  const { call, createJoinRequest, backend, state, options: base } = await createTestCluster();
  state.nowMs = Date.now();
  const dataDir = temporaryDirectory(t);
  const { key, request: certificateRequest } = await createRequest(identity.name);
  const { worker, witness } = await call<JoinResponse>("POST", "join", {
    ...(await createJoinRequest(role)),
    certificateRequest,
  });
  writeJoinedKeys(dataDir, role, {
    ca: worker?.authorityCertificate ?? witness!.peerAuthorityCertificate,
    cert: worker?.agentCertificate ?? witness!.peerCertificate,
    key,
  });
  const nodeObjects = new Set(worker ? [identity.name] : []);
  const options = {
    ...base,
    nodes: { ...base.nodes, exists: async (name: string) => nodeObjects.has(name) },
  };
  let trust = trustAt(1, "done");

  async function serve(handler: HttpHandler): Promise<string> {
    const connections = new NodeConnections(backend);
    const extraRoutes: DeclaredRoute[] = [
      { path: checkInPath, methods: ["POST"], access: "anyone", handler: withStatusErrors(handler) },
    ];
    const api = testServer({ verifyNode: connections.verify, extraRoutes, bootstrap: false });
    t.after(() => Promise.all([api.close(), connections.close()]));
    await api.ready();
    const serving = await issueCertificate(first.cluster, {
      commonName: "server",
      hosts: ["kubernetes"],
      usages: ["server"],
      validDays: 1,
    });
    const tls = { cert: serving.certificate, key: serving.key, clientCa: first.cluster.certificate };
    return `127.0.0.1:${(await api.listen({ host: "127.0.0.1", port: 0, ...tls })).address.port}`;
  }
  const endpoint = await serve((request) => serveCheckIn(options, trust, request));
  const record = () => readStored(backend, recordKey, v.unknown());
  return {
    dataDir,
    backend,
    state,
    options,
    nodeObjects,
    endpoint,
    serve,
    record,
    joined: readIssuedKeys(dataDir, role),
    report: async () => (await readReports(backend)).get(identity.name),
    accepts: async ({ tls }: IssuedKeys) => acceptsCertificate(await record(), new X509Certificate(tls.cert)),
    checkIn: (keys: IssuedKeys, { endpoints = [endpoint], force = false, address = identity.address } = {}) =>
      sendCheckIn({ address, role, keys, force, signal: t.signal }, endpoints),
    enter: async (generation: number, phase: Phase): Promise<void> => {
      trust = trustAt(generation, phase);
      await writeStored(backend, rotationKey, {
        ...trust.position,
        fingerprint: "",
        startedMs: 0,
        boxes: [],
        replaced: [],
      });
    },
  };
}
