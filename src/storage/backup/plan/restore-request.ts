/** Validates the flags of `trivet backups restore-volumes`. */
import { quantityValue } from "#kube/kinds/quantity.ts";

export interface RestoreFlags {
  pvc?: string;
  namespace?: string;
  all?: boolean;
  as?: string;
  size?: string;
  node?: string;
  storageClass?: string;
  replace?: boolean;
  dryRun?: boolean;
}

export interface RestoreRequest extends Omit<RestoreFlags, "size" | "node"> {
  minSizeBytes: number;
  /** Maps the nodes in the backup to target nodes. The key "" applies to all other nodes. */
  nodes: ReadonlyMap<string, string>;
}

/** Throws RangeError for invalid flags. */
export function parseRestoreRequest({ size, node, ...flags }: RestoreFlags): RestoreRequest {
  const { pvc, namespace, all, as } = flags;
  if ([pvc, namespace, all].filter((each) => each !== undefined).length !== 1)
    throw new RangeError("specify exactly one of --pvc NAMESPACE/NAME, --namespace NAME and --all");
  if (pvc === undefined && (as ?? size) !== undefined) throw new RangeError("--as and --size require --pvc");
  for (const key of [pvc, as])
    if (key !== undefined && !/^[a-z0-9-]+\/[a-z0-9][a-z0-9.-]*$/.test(key))
      throw new RangeError(`"${key}" is not a valid PVC: use NAMESPACE/NAME`);
  if (size !== undefined && !/^\d+(\.\d+)?[MGT]i?$/.test(size))
    throw new RangeError(`"${size}" is not a valid size: use a quantity such as 20Gi`);
  return {
    ...flags,
    minSizeBytes: quantityValue(size ?? "0"),
    nodes: new Map(node?.split(",").map(parseNodePair)),
  };
}

function parseNodePair(text: string): [string, string] {
  const [, from = "", to] = /^(?:([^=]+)=)?([^=]+)$/.exec(text.trim()) ?? [];
  if (to === undefined) throw new RangeError(`"${text}" is not valid for --node: use NODE or OLD=NEW`);
  return [from, to];
}
