/**
 * Lists the migrations of the cluster's datastore. Only append: the position is the number that the datastore records.
 * Several control-plane nodes may run a migration at the same time.
 */
import { createNodeDirectory } from "#cluster/membership/node-directory.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { DataMigration } from "#lib/async/data-migrations.ts";
import type { Backend } from "#lib/backend/backend.ts";
import type { ControlPlaneContext } from "../components/context.ts";

export interface ClusterMigrationContext extends ControlPlaneContext {
  client: ApiClient;
  /** Encrypts and decrypts, unlike `replica.backend`. */
  backend: Backend;
}

/** "start" follows the start of the API server, and precedes the add-ons and controllers. */
export const clusterMigrations: readonly DataMigration<ClusterMigrationContext, "start">[] = [
  {
    name: "delete the DNS EndpointSlices of single nodes",
    stage: "final",
    run: async ({ client, identity }) =>
      identity.settings.cni === "none" &&
      (await import("#network/dns/node-slices-migration.ts")).deleteNodeSlices(client),
  },
  // These two are final because a webhook may have to admit them, and its pods need the controllers and the kubelet.
  {
    name: "bind the role of replicated storage to Trivet's nodes",
    stage: "final",
    run: async ({ client }) =>
      (await import("#storage/replication/binding-migration.ts")).bindRoleToOwnNodes(client),
  },
  {
    name: "take the permission to write Endpoints from the edit role",
    stage: "final",
    run: async ({ client }) => (await import("./edit-role.ts")).denyEndpointsToEditors(client),
  },
  {
    name: "seal the proof keys of join tokens",
    stage: "start",
    run: async ({ replica, currentPki }) =>
      (await import("#cluster/membership/proof-keys-migration.ts")).sealProofKeys(
        replica.backend,
        currentPki.pki.trust.settled,
      ),
  },
  {
    name: "delete the stored CA of the etcd API",
    stage: "final",
    run: async ({ replica }) =>
      (await import("#cluster/pki/etcd-authority-migration.ts")).deleteStoredEtcdAuthority(replica.backend),
  },
  {
    name: "record the cluster's machines",
    stage: "final",
    run: async ({ replica, client, identity }) =>
      (await import("#cluster/membership/machines-migration.ts")).backfillMachines({
        backend: replica.backend,
        membership: { members: async () => (await replica.status()).members },
        nodes: createNodeDirectory(() => client, replica, identity.ports.api),
      }),
  },
  {
    name: "rename and remove keys of trivet-settings",
    stage: "final",
    run: async ({ client }) => (await import("./settings.ts")).migrateSettings(client),
  },
  {
    name: "enforce Pod Security in the namespaces of users",
    stage: "final",
    run: async ({ client, replica }) =>
      (await import("#cluster/users/confinement-migration.ts")).confineExistingUsers(
        client,
        replica.backend,
        Date.now(),
      ),
  },
];
