/** What the CLI, API servers, kubelets and the dashboard know about `trivet users`. */

export const userRoles: readonly string[] = ["view", "edit", "admin", "cluster-admin"];

/** 64 random hex digits follow the prefix. */
export const userTokenPrefix = "trivet_user_";

/** Starts the token of a member of a host's group `trivet` or `microk8s`. */
export const memberTokenPrefix = "trivet_member_";

/** This key of the user's `extra` holds the namespace of their role, which the dashboard selects. It grants nothing. */
export const userNamespaceKey = "trivet.dev/namespace";
