/** What the benchmarks can do with either side of a comparison. */
import type { Credentials } from "./grpc-channel.ts";
import type { Driver } from "./tasks.ts";

/** Gives a certificate for this name. */
export type Issuer = (commonName: string) => Promise<Credentials>;

export interface Cluster {
  readonly name: "Trivet" | "etcd";
  readonly size: number;
  /** Which member leads, once all agree on it and none is behind. Rejects after 30 s. */
  leader(): Promise<number>;
  pid(member: number): number;
  /** A client as close to the member as there is: in its process, or with etcd over gRPC. */
  near(member: number): Driver;
  /** A client in this process, over gRPC. */
  remote(member: number): Driver;
  /** kill -9. */
  kill(member: number): Promise<void>;
  /** Has the leader leave in order: leadership moves, the process ends. */
  leave(leader: number): Promise<void>;
  /** Starts a member that has ended; resolves once it answers linearizable reads, with the time from the start of its process. */
  restart(member: number): Promise<{ tookMs: number }>;
  close(): Promise<void>;
}
