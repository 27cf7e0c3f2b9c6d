/**
 * Serves the etcd v3 API from this node's member of Trivet's built-in datastore (`replica`), so that tools such as
 * etcdctl work. The API is optional, and has its own certificates.
 */
import { join } from "node:path";
import { processFamilies } from "#apiserver/server/metrics/process.ts";
import { formatExposition } from "#lib/base/exposition.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { retryOnFullDisk } from "#lib/host/disk-space.ts";
import { KeyedMutex } from "#lib/async/keyed-mutex.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { EtcdPki } from "#cluster/pki/etcd-pki.ts";
import { generationOf } from "#cluster/pki/authorities.ts";
import type { CurrentPki } from "#cluster/pki/current-pki.ts";
import { scheduleRenewal } from "#cluster/pki/renewal-schedule.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import type { BackupOptions } from "#cluster/recovery/backup.ts";
import { wildcardAddress } from "#kube/kinds/ip-families.ts";
import { writeBackup } from "#datastore/replica/backup/backup-file.ts";
import type { ReplicaHandle } from "#datastore/replica/types.ts";
import type { Component } from "#lib/async/lifecycle.ts";
import { version } from "#lib/base/version.ts";

export interface NodeEtcdApiOptions {
  dataDir: string;
  identity: NodeIdentity;
  currentPki: CurrentPki;
  secrets: BackupOptions["secrets"];
  replica: Pick<ReplicaHandle, "backend" | "clusterId" | "transferLeadership" | "backup" | "metrics">;
  clock: Clock;
  logger: Logger;
}

/** Returns the URL that `trivet status` shows, or undefined if the etcd API is disabled. */
export function etcdEndpoint(identity: NodeIdentity): string | undefined {
  const { etcdApiPort } = identity.settings;
  return etcdApiPort === undefined ? undefined : `https://${joinHostPort(identity.address, etcdApiPort)}`;
}

/** The certificates of a listener, and the generation of the cluster's keys that they belong to. */
type ServedPki = EtcdPki & { generation: number };

/** Does nothing if the etcd API is disabled. Requires a datastore leader. */
export async function startNodeEtcdApi(options: NodeEtcdApiOptions): Promise<Component> {
  const { dataDir, identity, currentPki, clock, logger } = options;
  const { name, address, settings } = identity;
  const port = settings.etcdApiPort;
  if (port === undefined) return { close: async () => undefined };
  const { ensureEtcdPki } = await import("#cluster/pki/etcd-pki.ts");
  const hosts = [name, "localhost", "127.0.0.1", ...(address === "127.0.0.1" ? [] : [address])];
  const pkiOptions = { directory: join(dataDir, "etcd"), hosts };
  const mutex = new KeyedMutex();
  let serving: { pki: ServedPki; listener: Component } | undefined;
  const isOutdated = () => serving?.pki.generation !== generationOf(currentPki.pki.trust.settled);

  async function stop(): Promise<void> {
    await serving?.listener.close();
    serving = undefined;
  }
  const renew = () =>
    mutex.runExclusive(name, async () => {
      // The clients of a retired CA are disconnected even if no new certificate can be issued.
      if (isOutdated()) await stop();
      const { settled } = currentPki.pki.trust;
      const pki = {
        ...(await ensureEtcdPki(pkiOptions, settled, clock.nowMs())),
        generation: generationOf(settled),
      };
      if (pki.server.certificate === serving?.pki.server.certificate) return [];
      await stop();
      serving = { pki, listener: await listen(options, port, pki) };
      return ["etcdApi"];
    });

  const unsubscribe = currentPki.onChange(() => isOutdated() && renew());
  await retryOnFullDisk("start the etcd API", options, renew);
  const schedule = scheduleRenewal({ clock, logger, renew });
  return {
    async close() {
      unsubscribe();
      await schedule.close();
      await mutex.runExclusive(name, stop);
    },
  };
}

async function listen(options: NodeEtcdApiOptions, port: number, pki: ServedPki): Promise<Component> {
  const { identity, replica, logger } = options;
  const { address } = identity;
  const { startEtcdApi } = await import("#datastore/etcd/server.ts");
  return startEtcdApi({
    backend: replica.backend,
    host: address === "127.0.0.1" ? address : wildcardAddress(identity.settings.serviceCidr),
    port,
    tls: { ca: pki.authorityCertificate, cert: pki.server.certificate, key: pki.server.key },
    clusterId: clusterNumber(replica.clusterId),
    // A member's address is its peer address. The etcd API uses the same port on every node.
    clientUrls: (member) =>
      member.apiAddress === "" ? [] : [`https://${member.address.replace(/:\d+$/, "")}:${port}`],
    maintenance: {
      transferLeadership: (id) => replica.transferLeadership(id),
      backup: () => streamBackup(options, pki),
      metrics: async () => formatExposition(processFamilies()) + (await replica.metrics()),
    },
    logger,
  });
}

/** Streams a snapshot in the format of "trivet backup", so that "trivet restore" accepts it. */
async function* streamBackup(options: NodeEtcdApiOptions, pki: ServedPki): AsyncGenerator<Uint8Array> {
  const { identity, replica, clock } = options;
  const { info, chunks } = await replica.backup(false);
  const header = {
    trivet: version,
    node: identity.name,
    timeMs: clock.nowMs(),
    ...info,
    settings: identity.settings,
  };
  const secrets = await options.secrets(false);
  // Calls have a grace period when the listener closes.
  if (generationOf(secrets.authorities) !== pki.generation)
    throw new StatusError("Unauthorized", "the CA of the client certificate has been retired");
  yield* writeBackup(header, secrets, chunks);
}

/** Returns the first 16 hex digits of the cluster ID, ignoring hyphens. */
function clusterNumber(clusterId: string): string {
  const digits = clusterId.replaceAll(/[^0-9a-f]/g, "").slice(0, 16);
  return digits === "" ? "0" : digits;
}
