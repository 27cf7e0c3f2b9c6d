/** Implements the lease operations of Trivet's storage interface by calling the Lease service of an external etcd. */
import type { Leases } from "#lib/backend/leases.ts";
import { leaseNotFoundError } from "#lib/backend/leases.ts";
import { GrpcError } from "#lib/grpc/errors.ts";
import type { EtcdConnection } from "./client-connection.ts";
import { clientError } from "./client-errors.ts";
import type { KeySpace, WireHeader } from "./client-messages.ts";

const renewTimeoutMs = 5000;

export function clientLeases(connection: EtcdConnection, keys: KeySpace): Leases {
  return {
    grant: async (requestedId, ttlSeconds) => {
      const response = await connection.call<{ header: WireHeader; ID: string; TTL: string }>(
        "Lease",
        "LeaseGrant",
        { ID: requestedId, TTL: ttlSeconds },
        "write",
      );
      const revision = Number(response.header.revision);
      return { id: response.ID, ttlSeconds: Number(response.TTL), revision };
    },
    revoke: async (ID) => {
      const { header } = await connection.call<{ header: WireHeader }>(
        "Lease",
        "LeaseRevoke",
        { ID },
        "write",
      );
      return Number(header.revision);
    },
    renew: (id) => renew(connection, id),
    inspect: async (ID, withKeys) => {
      const response = await connection.call<{ TTL: string; grantedTTL: string; keys: Buffer[] }>(
        "Lease",
        "LeaseTimeToLive",
        { ID, keys: withKeys },
        "read",
      );
      if (Number(response.TTL) < 0) throw leaseNotFoundError();
      return {
        id: ID,
        ttlSeconds: Number(response.TTL),
        grantedSeconds: Number(response.grantedTTL),
        keys: response.keys
          .map((each) => keys.key(each))
          .filter((each) => each !== undefined)
          .toSorted(),
      };
    },
    list: async () => {
      const { leases } = await connection.call<{ leases: { ID: string }[] }>(
        "Lease",
        "LeaseLeases",
        {},
        "read",
      );
      return leases.map(({ ID }) => ID);
    },
  };
}

/** etcd renews leases only over a stream, so this opens a stream for a single request and response. */
function renew(connection: EtcdConnection, id: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const stream = new AbortController();
    const onResponse = ({ TTL }: { TTL: string }): void => {
      if (Number(TTL) > 0) resolve(Number(TTL));
      else reject(leaseNotFoundError());
      stream.abort();
    };
    const onClosed = (error: unknown = new GrpcError("Unavailable", "the stream has ended")): void => {
      if (stream.signal.aborted) return;
      connection.failOver();
      reject(clientError(error, "write"));
    };
    const options = { onResponse, signal: stream.signal, timeoutMs: renewTimeoutMs };
    connection.stream("Lease", "LeaseKeepAlive", { ID: id }, options).then(onClosed, onClosed);
  });
}
