/** Looks up the methods in `rpc.proto` for clients. Messages keep the field names of that file. */
import { ProtoFile } from "#lib/protobuf/proto-file.ts";
import type { ProtoMethod } from "#lib/protobuf/proto-file.ts";

export type EtcdService = "KV" | "Watch" | "Lease" | "Cluster" | "Maintenance" | "Auth";

const file = new ProtoFile(`${import.meta.dirname}/rpc.proto`, { keepCase: true });

export function etcdMethod(service: EtcdService, name: string): ProtoMethod {
  return file.method(`etcdserverpb.${service}`, name);
}
