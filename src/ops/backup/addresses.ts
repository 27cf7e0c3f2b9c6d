/**
 * Defines the names of the Secret and the HTTP route for scheduled backups. They are in a separate file, so that a node
 * without a schedule need not load the backup code.
 */

export const stateSecret = { namespace: "kube-system", name: "trivet-backups" };
/** The route under /trivet/v1/. */
export const routeName = "scheduled-backups";
