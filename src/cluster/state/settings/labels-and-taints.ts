/** Parses node labels and taints in Kubernetes' syntax, and rejects keys that Trivet or Kubernetes manages. */
import type { NodeTaint } from "../node-taints.ts";
import { labelValueErrors, qualifiedNameErrors } from "#kube/kinds/names.ts";
import type { Shape } from "#kube/config-file/shapes.ts";
import { checked, list, map, oneOf, orText, record, scalar } from "#kube/config-file/shapes.ts";
import { isDeclarableLabel, isSystemTaint, taintId } from "#kube/contracts/node-identity.ts";
import { text } from "./values.ts";

const key = scalar('a key such as "disk" or "example.com/disk"', { type: "string" }, (input) =>
  qualifiedNameErrors(input).length === 0 ? input : undefined,
);

const value = scalar(
  'a value of at most 63 letters and digits, with "-", "_" or "." between them',
  text.schema,
  (input) => (labelValueErrors(input).length === 0 ? input : undefined),
);

const labelKey = checked(key, (name) => {
  if (/^((beta\.)?kubernetes\.io\/(hostname|os|arch)|node-role\.kubernetes\.io\/control-plane)$/.test(name))
    return `is not allowed: Trivet sets ${name} itself`;
  return isDeclarableLabel(name)
    ? undefined
    : `is not allowed: a node cannot set ${name} on itself; use "kubectl label node"`;
});

export const labels = map(labelKey, value, "");

const taintFields = record({
  key: { shape: key, description: "the key that tolerations match" },
  value: { shape: value, description: "an optional value" },
  effect: {
    shape: oneOf("NoSchedule", "PreferNoSchedule", "NoExecute"),
    description: "the effect on pods that do not tolerate the taint",
  },
});

const taint = checked(
  orText(taintFields, (input) => {
    const [, key = null, value = null, effect = null] =
      /^([^=:]*)(?:=([^:]*))?(?::(.*))?$/s.exec(input) ?? [];
    return { key, value, effect };
  }),
  ({ key, effect }) => {
    if (key === undefined || effect === undefined)
      return "needs a key and an effect, as in dedicated=gpu:NoSchedule";
    return isSystemTaint(key) ? `is not allowed: Kubernetes sets and removes ${key} itself` : undefined;
  },
) as Shape<NodeTaint>;

export const taints = checked(list(taint), (all) => {
  const duplicate = all.map(taintId).find((id, index, ids) => ids.indexOf(id) !== index);
  return duplicate === undefined ? undefined : `has ${duplicate} twice`;
});
