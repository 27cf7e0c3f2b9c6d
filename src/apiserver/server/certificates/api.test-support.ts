/** Requests and objects that the tests of certificates.k8s.io share. */
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import type { KeyObject } from "node:crypto";
import { buffer } from "node:stream/consumers";
import { timestamp } from "#kube/kinds/time.ts";
import type { HttpUser } from "#lib/base/http.ts";
import { certificateDer, pemOf, requestDer } from "#lib/tls/hand-made.test-support.ts";
import type { JsonClient } from "../server.test-support.ts";
import type { ApiServer } from "../server.ts";

export const stubKeys = generateKeyPairSync("ec", { namedCurve: "P-256" });

export const requestSpec = {
  signerName: "pki.test/web",
  podName: "cart",
  podUID: "u1",
  serviceAccountName: "default",
  serviceAccountUID: "u2",
  nodeName: "n1",
  nodeUID: "u3",
  stubPKCS10Request: requestDer(stubKeys).toString("base64"),
};

/** Returns a valid status by default. `from`, `refresh` and `to` are seconds after `nowMs`. */
export function issuedStatus(
  nowMs: number,
  options: { key?: KeyObject; from?: number; refresh?: number; to?: number; extensions?: Buffer[] } = {},
) {
  const { key = stubKeys.publicKey, from = -60, refresh = 1800, to = from + 3600, extensions = [] } = options;
  const [fromMs, toMs] = [nowMs + from * 1000, nowMs + to * 1000];
  return {
    conditions: [
      { type: "Issued", status: "True", reason: "Ok", message: "", lastTransitionTime: timestamp(nowMs) },
    ],
    certificateChain: pemOf(certificateDer({ key, fromMs, toMs, extensions })),
    notBefore: timestamp(fromMs),
    beginRefreshAt: timestamp(nowMs + refresh * 1000),
    notAfter: timestamp(toMs),
  };
}

/** Returns the status code, followed by a line for each cause of an error. */
export function outcomeOf({ status, body }: Awaited<ReturnType<JsonClient>>): string {
  if (status < 300) return String(status);
  const causes: { field: string; message: string }[] | undefined = body.details?.causes;
  return `${status} ${causes?.map(({ field, message }) => `${field}: ${message}`).join("\n") ?? body.message}`;
}

/** Returns a user who has these rules for certificates.k8s.io, in the whole cluster. */
export async function grant(send: JsonClient, name: string, rules: object[]): Promise<HttpUser> {
  const [root, metadata] = ["/apis/rbac.authorization.k8s.io/v1", { generateName: "grant-" }];
  const role = await send("POST", `${root}/clusterroles`, {
    metadata,
    rules: rules.map((each) => ({ apiGroups: ["certificates.k8s.io"], ...each })),
  });
  const binding = await send("POST", `${root}/clusterrolebindings`, {
    metadata,
    roleRef: { kind: "ClusterRole", name: role.body.metadata.name },
    subjects: [{ kind: "User", name }],
  });
  assert.equal(outcomeOf(binding), "201");
  return { name, groups: [] };
}

export async function tableCells(api: ApiServer, path: string, fieldSelector: string): Promise<unknown[][]> {
  const { body } = await api.handler({
    method: "GET",
    path,
    query: new URLSearchParams({ fieldSelector }).toString(),
    headers: { accept: "application/json;as=Table;v=v1;g=meta.k8s.io" },
    body: Buffer.alloc(0),
    signal: new AbortController().signal,
    user: { name: "admin", groups: ["system:masters"] },
  });
  const table = JSON.parse(Buffer.from(body instanceof Uint8Array ? body : await buffer(body)).toString());
  return table.rows.map(({ cells }: { cells: unknown[] }) => cells);
}
