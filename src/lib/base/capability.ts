/**
 * Defines the capability number, which tells other nodes what a node can do. Raise it in each release that changes what
 * nodes exchange. A node advertises it on its Node and in the datastore's handshake, and `old-releases.ts` derives it
 * from a version.
 */

export const ownCapability = 6;

/** The number of the previous release. A node refuses a peer with a lower one. */
export const minimumCapability = 5;
