/** The interfaces through which the benchmarks control Trivet and its peers. */
import type { Credentials } from "./grpc-channel.ts";
import type { Driver, WriteDriver } from "./tasks.ts";

/** Issues a certificate for the common name. */
export type Issuer = (commonName: string) => Promise<Credentials>;

/** The part that dqlite supports too. */
export interface FailoverCluster {
  readonly name: "Trivet" | "etcd" | "dqlite";
  readonly size: number;
  /** Resolves with the leader's index once all members agree on it and none is lagging. Rejects after a timeout. */
  leader(): Promise<number>;
  directDriver(member: number): WriteDriver;
  /** Sends SIGKILL to the member. */
  kill(member: number): Promise<void>;
  /** Restarts a stopped member. Resolves with the time from process start until it serves linearizable reads. */
  restart(member: number): Promise<{ tookMs: number }>;
  close(): Promise<void>;
}

export interface Cluster extends FailoverCluster {
  readonly name: "Trivet" | "etcd";
  pid(member: number): number;
  /** Returns the most direct client of the member: in its process for Trivet, over gRPC for etcd. */
  directDriver(member: number): Driver;
  /** Returns a gRPC client that runs in this process. */
  grpcDriver(member: number): Driver;
  /** Shuts the leader down gracefully: leadership is transferred, then the process exits. */
  stopGracefully(leader: number): Promise<void>;
}
