/**
 * Limits the nftables entries that one Service or NetworkPolicy, and one namespace, may add to a node. A small object
 * can expand into many entries (such as ports times external addresses), and all namespaces share one table. The limits are
 * documented in docs/reference/network-rules.md. Does no I/O.
 */
export const costs = {
  element: 1,
  rule: 5,
  /** The kernel searches a table's sets linearly whenever one is added. */
  set: 50,
  /** An endpoint with session affinity needs a chain, and a set that several rules refer to. */
  affinityEndpoint: 150,
  labelComparison: 0.05,
};

export const budgets = { object: 200_000, namespace: 500_000 };

/**
 * Returns why an object of this cost is over budget, or undefined if it fits. `spent` is the cost of the namespace's
 * other objects.
 */
export function budgetExcess(cost: number, spent: number): string | undefined {
  if (cost > budgets.object) return `its rules exceed the budget of ${budgets.object} entries per object`;
  if (cost + spent > budgets.namespace)
    return `its rules exceed the budget of ${budgets.namespace} entries per namespace`;
  return undefined;
}
