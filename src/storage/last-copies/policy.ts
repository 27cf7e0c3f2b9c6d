/** Decides whether the user has said what happens to the data that a node takes with it. It does no I/O. */

/** Data that may exist only on one node. */
export interface LastCopy {
  /** "former-cluster" is the state that `microk8s join` has moved aside. */
  kind: "volume" | "replicated-volume" | "image" | "registry" | "former-cluster";
  /** The same in the cluster's view and on the node's disk. */
  id: string;
  description: string;
}

export interface Removal {
  /** "reset" and "leave" delete the node's files. */
  command: "reset" | "leave" | "remove-node" | "microk8s";
  /** The cluster forgets the node, and so its copies of replicated volumes and of the registry. */
  removesMember: boolean;
  /** The node is the only datastore member, so no cluster remains that could miss the data. */
  endsCluster: boolean;
}

/** The flags with which the user decides. */
export interface Decision {
  keepVolumes?: boolean;
  discardLastCopy?: boolean;
  yes?: boolean;
}

export class LastCopyError extends Error {
  override name = "LastCopyError";
  readonly copies: readonly LastCopy[];

  constructor(message: string, copies: readonly LastCopy[]) {
    super(message + formatLastCopies(copies));
    this.copies = copies;
  }
}

/** Throws unless the flags decide the fate of every copy. */
export function requireDecision(copies: readonly LastCopy[], removal: Removal, decision: Decision): void {
  if (copies.every((copy) => isDecided(copy, removal, decision))) return;
  const choice = copies.every((copy) => isDecided(copy, removal, { keepVolumes: true }))
    ? "add --keep-volumes to keep it on the machine, or"
    : "wait until another node has a copy, or add";
  throw new LastCopyError(
    `the node has data that may exist nowhere else: ${choice} --discard-last-copy to give it up`,
    copies,
  );
}

/** Returns one indented line for each copy, for appending to a message. */
export function formatLastCopies(copies: readonly LastCopy[]): string {
  return copies.map(({ description }) => `\n  ${description.replaceAll(/\p{Cc}/gu, " ")}`).join("");
}

function isDecided({ kind }: LastCopy, removal: Removal, decision: Decision): boolean {
  if (decision.discardLastCopy === true) return true;
  // The user expects these to survive any node, and the cluster can copy them.
  const isRedundant = kind === "replicated-volume" || kind === "registry";
  if (decision.keepVolumes === true) return !(isRedundant && removal.removesMember);
  if (decision.yes !== true) return false;
  if (removal.command === "leave") return !isRedundant;
  // Every reset needs --yes, so the flag says nothing about the data of a cluster that continues.
  return removal.command === "reset" && removal.endsCluster && kind !== "replicated-volume";
}
