/** Defines how a setting is declared. Its flag, variable, config.yaml key, schema and reference follow from that. */
import type { Field, Shape } from "#kube/config-file/shapes.ts";
import type { ConfigKey } from "#kube/contracts/config-key.ts";

export type Setting = Declaration<unknown> & Section;

export interface Declaration<T> extends Field<T> {
  /** The placeholder for the flag's value in help output. */
  argument: string;
  default?: T;
  /** The value remains in effect when it is removed from config.yaml. */
  isKept?: true;
  /** The key of the ConfigMap trivet-settings to which `trivet up` writes the value. */
  configKey?: ConfigKey;
}

interface Section {
  /** The heading in `up --help` and in the reference. */
  heading: "Node" | "Joining" | "Networking" | "Cluster" | "Backups" | "API server" | "etcd";
  /** What has its own value: every node, every node that runs pods, every control-plane node, or the cluster. */
  scope: "node" | "kubelet" | "control-plane" | "cluster";
  /** `trivet up` rejects a change to the first kind, and restarts the node for the second. */
  takesEffect: "at creation" | "at restart" | "immediately";
}

/** Declares settings that share a heading, a scope and the time at which they take effect. */
export function section<Table extends Record<string, Declaration<unknown>>>(
  heading: Section["heading"],
  scope: Section["scope"],
  takesEffect: Section["takesEffect"],
  table: Table,
): { [Key in keyof Table]: Table[Key] & Section } {
  const shared = { heading, scope, takesEffect };
  const entries = Object.entries(table).map(([key, each]) => [key, { ...each, ...shared }]);
  return Object.fromEntries(entries);
}

/** A scalar default is appended to the description. The result's type tells which options were given. */
export function setting<T, Given extends keyof Declaration<T> = never>(
  argument: string,
  shape: Shape<T>,
  description: string,
  options?: Pick<Declaration<NoInfer<T>>, Given>,
): Declaration<T> & NoInfer<Required<Pick<Declaration<T>, Given>>> {
  const declared: Declaration<T> = { argument, shape, description, ...options };
  const preset = shape.isCollection ? undefined : declared.default?.toString();
  const suffix = preset === undefined ? "" : ` (default: ${preset}${argument === "<duration>" ? "s" : ""})`;
  return { ...declared, description: description + suffix } as ReturnType<typeof setting<T, Given>>;
}
