/** A client of etcd's gRPC API over mutual TLS, used for both Trivet and etcd. */
import { prefixEnd } from "#lib/backend/key-range.ts";
import type { WireWatchResponse } from "#datastore/etcd/client-feed.ts";
import type { WireRangeResponse } from "#datastore/etcd/client-messages.ts";
import { etcdMethod } from "#datastore/etcd/definitions.ts";
import type { EtcdService } from "#datastore/etcd/definitions.ts";
import type { Client } from "./client.ts";
import { keyNotFound } from "./client.ts";
import { GrpcChannel } from "./grpc-channel.ts";
import type { Credentials } from "./grpc-channel.ts";

export interface EtcdMemberStatus {
  memberId: string;
  /** "0" if the member knows of no leader. */
  leaderId: string;
  appliedIndex: number;
}

export class GrpcClient implements Client {
  readonly #channel: GrpcChannel;

  constructor(port: number, credentials: Credentials) {
    this.#channel = new GrpcChannel(port, credentials);
  }

  async put(key: string, value: Uint8Array): Promise<void> {
    await this.#call("KV", "Put", { key: Buffer.from(key), value });
  }

  async putAll(keys: string[], value: Uint8Array): Promise<void> {
    const success = keys.map((key) => ({ request_put: { key: Buffer.from(key), value } }));
    await this.#call("KV", "Txn", { compare: [], success, failure: [] });
  }

  async get(key: string): Promise<void> {
    if ((await this.#range({ key: Buffer.from(key) })).kvs.length !== 1) throw keyNotFound(key);
  }

  async listKeys(prefix: string): Promise<string[]> {
    const { kvs } = await this.#range({ ...prefixRange(prefix), keys_only: true });
    return kvs.map(({ key }) => key.toString());
  }

  watch(prefix: string, onValue: (value: Uint8Array) => void): Promise<() => void> {
    const method = etcdMethod("Watch", "Watch");
    return new Promise((resolve, reject) => {
      const stream = this.#channel.stream(
        method.path,
        method.request.encode({ create_request: prefixRange(prefix) }),
        (message) => {
          const { created, events } = method.response.decode(message) as WireWatchResponse;
          for (const { kv } of events) onValue(kv.value);
          if (created) resolve(() => stream.cancel());
        },
        (error) => reject(error),
      );
    });
  }

  async status(): Promise<EtcdMemberStatus> {
    const { header, leader, raftAppliedIndex } = await this.#call<{
      header: { member_id: string };
      leader: string;
      raftAppliedIndex: string;
    }>("Maintenance", "Status", {});
    return { memberId: header.member_id, leaderId: leader, appliedIndex: Number(raftAppliedIndex) };
  }

  /** Sends the RPC that `etcdctl move-leader` uses. */
  async moveLeader(targetId: string): Promise<void> {
    await this.#call("Maintenance", "MoveLeader", { targetID: targetId });
  }

  close(): void {
    this.#channel.close();
  }

  #range(request: object): Promise<WireRangeResponse> {
    return this.#call("KV", "Range", request);
  }

  async #call<T>(service: EtcdService, name: string, request: object): Promise<T> {
    const method = etcdMethod(service, name);
    return method.response.decode(await this.#channel.call(method.path, method.request.encode(request))) as T;
  }
}

function prefixRange(prefix: string): { key: Buffer; range_end: Buffer } {
  return { key: Buffer.from(prefix), range_end: Buffer.from(prefixEnd(prefix)) };
}
