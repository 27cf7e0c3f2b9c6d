/** Lets a dry run of a join or a removal run the real code, on a view of the cluster that discards every change. */
import type { Backend } from "#lib/backend/backend.ts";
import type { AdmissionOptions } from "./admission.ts";

export function withoutEffects(options: AdmissionOptions): AdmissionOptions {
  const { backend, membership, nodes, links } = options;
  const removedIds = new Set<string>();
  const ignore = async (): Promise<void> => undefined;
  // Joins and removals use only these two methods. Any other fails, instead of having an effect.
  const readOnly: Pick<Backend, "range" | "transact"> = {
    range: (request) => backend.range(request),
    transact: async () => ({ succeeded: true, revision: 0, results: [] }),
  };
  return {
    ...options,
    backend: readOnly as Backend,
    links: links && { has: (name) => links.has(name), admit: ignore, remove: ignore },
    nodes: { ...nodes, remove: ignore, editTaints: ignore },
    membership: {
      members: async () => (await membership.members()).filter(({ id }) => !removedIds.has(id)),
      hasQuorum: () => membership.hasQuorum(),
      add: async (member) => ({ clusterId: "", member: { ...member, id: "" }, peers: [] }),
      async remove(id) {
        await membership.checkRemoval(id);
        removedIds.add(id);
      },
      checkRemoval: (id) => membership.checkRemoval(id),
      setVoters: ignore,
    },
  };
}
