/** Loads the service definitions in `rpc.proto` for the gRPC library. */
import type * as grpc from "@grpc/grpc-js";
import { ProtoFile } from "#lib/protobuf/proto-file.ts";

type Services = Record<"KV" | "Watch" | "Lease" | "Cluster" | "Maintenance" | "Auth", grpc.ServiceDefinition>;

/** Messages are decoded with 64-bit integers as decimal strings, enums as names, and defaults for absent fields. */
export function loadServices(): Services {
  const file = new ProtoFile(`${import.meta.dirname}/rpc.proto`, {
    keepCase: true,
    longs: String,
    enums: String,
    oneofs: true,
  });
  const service = (name: string): grpc.ServiceDefinition => file.service(`etcdserverpb.${name}`);
  return {
    KV: service("KV"),
    Watch: service("Watch"),
    Lease: service("Lease"),
    Cluster: service("Cluster"),
    Maintenance: service("Maintenance"),
    Auth: service("Auth"),
  };
}
