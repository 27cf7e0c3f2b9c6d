/** Test fixture that serves Trivet's management API (join tokens, node joins and removals) for an in-memory cluster. */
import { handlerOfRoutes } from "#apiserver/server/routing/route-table.test-support.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpHandler, HttpUser } from "#lib/base/http.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import type { Member } from "./admission.ts";
import type { NodeTraces } from "./machine-traces.ts";
import { managementRoutes } from "./management.ts";
import type { ManagementOptions } from "./management.ts";
import type { NodeTaint } from "#cluster/state/node-taints.ts";
import { createAuthorities } from "#cluster/pki/authorities.ts";
import { defaultSettings } from "#cluster/state/defaults.ts";
import type { JoinRequest } from "./join-messages.ts";

const authorities = await createAuthorities();
export const admin: HttpUser = { name: "kubernetes-admin", groups: ["system:masters"] };

export async function createTestCluster(settings = defaultSettings): Promise<Cluster> {
  const members: Member[] = [{ id: "1", name: "n1", address: "10.0.0.1:19001", online: true }];
  const state = {
    nowMs: 1000,
    members,
    failAdd: false,
    hasQuorum: true,
    voters: 3,
    taints: [] as NodeTaint[],
    nodes: [
      { name: "object-only", address: undefined, hasControlPlaneLabel: false, runsTrivet: false },
      { name: "restored", address: undefined, hasControlPlaneLabel: true, runsTrivet: true },
    ] as NodeTraces[],
  };
  let lastMemberId = 1;
  const backend = new MemoryBackend();
  const options: ManagementOptions = {
    backend,
    authorities,
    settings,
    version: "1",
    nowMs: () => state.nowMs,
    status: () => Promise.resolve({ ready: true }),
    nodes: {
      exists: async (name) => state.nodes.some((each) => each.name === name),
      list: async () => state.nodes,
      readyNodeAt: async (address) => ({ "10.0.0.98": "restored", "10.0.0.99": "ready-worker" })[address],
      serviceRanges: async () => ["10.44.0.0/24", "2001:db8::/64"],
      hostsExcept: async (name) => (name === "object-only" ? [] : ["object-only", "10.0.0.7"]),
      remove: async (name) => {
        state.nodes = state.nodes.filter((each) => each.name !== name);
      },
      editTaints: async (_, edit) => {
        state.taints = await edit(state.taints);
      },
      apiEndpoints: () => Promise.resolve(["10.0.0.1:16443"]),
    },
    drill: {
      status: () => Promise.reject(new StatusError("ServiceUnavailable", "there is no replica")),
      outage: () => Promise.resolve(),
      transferLeadership: () => Promise.resolve(),
      logError: () => undefined,
    },
    renewCertificates: () => Promise.resolve(["peer"]),
    membership: {
      setVoters: (voters) => {
        state.voters = voters;
        return Promise.resolve();
      },
      members: () => Promise.resolve(members),
      hasQuorum: () => Promise.resolve(state.hasQuorum),
      add: (member) => {
        if (state.failAdd) return Promise.reject(new StatusError("ServiceUnavailable", "no leader"));
        const record = { ...member, id: String(++lastMemberId) };
        members.push({ ...record, online: false });
        return Promise.resolve({ clusterId: "c", member: record, peers: [record] });
      },
      checkRemoval: () =>
        state.hasQuorum ? Promise.resolve() : Promise.reject(new StatusError("Timeout", "request timed out")),
      remove: (id) => {
        if (!state.hasQuorum) return Promise.reject(new StatusError("Timeout", "request timed out"));
        members.splice(
          members.findIndex((each) => each.id === id),
          1,
        );
        return Promise.resolve();
      },
    },
  };
  const handler = handlerOfRoutes(managementRoutes(options));
  async function call<T>(
    method: string,
    path: string,
    body?: unknown,
    user?: HttpUser,
    query = "",
  ): Promise<T> {
    const response = await handler({
      method,
      path: `/trivet/v1/${path}`,
      query,
      headers: {},
      body: new TextEncoder().encode(body === undefined ? "" : JSON.stringify(body)),
      signal: new AbortController().signal,
      ...(user === undefined ? {} : { user }),
    });
    const value = JSON.parse(new TextDecoder().decode(response.body as Uint8Array)) as T & {
      message: string;
    };
    if (response.status !== 200) throw new Error(`${response.status}: ${value.message}`);
    return value;
  }
  async function createJoinRequest(role = "control-plane"): Promise<JoinRequest> {
    const { token } = await call<{ token: string }>("POST", "tokens", { role, ttlSeconds: 60 }, admin);
    const [tokenId = "", secret = ""] = token.split(".");
    return {
      tokenId,
      secret,
      name: "n2",
      role: role as "worker",
      address: "10.0.0.2",
      peerPort: 19001,
      apiPort: 16443,
      failureDomain: "",
      version: "1",
    };
  }
  return { call, createJoinRequest, handler, state, members, authorities, backend, options };
}

interface Cluster {
  call<T>(method: string, path: string, body?: unknown, user?: HttpUser, query?: string): Promise<T>;
  createJoinRequest(role?: string): Promise<JoinRequest>;
  state: {
    nowMs: number;
    failAdd: boolean;
    hasQuorum: boolean;
    voters: number;
    taints: NodeTaint[];
    nodes: NodeTraces[];
  };
  handler: HttpHandler;
  options: ManagementOptions;
  backend: MemoryBackend;
  members: Member[];
  authorities: Awaited<ReturnType<typeof createAuthorities>>;
}
