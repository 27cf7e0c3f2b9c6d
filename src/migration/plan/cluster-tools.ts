/** Reports copied tools that manage the source cluster itself, and that would go on to manage Trivet. */
import type { KubeObject } from "#kube/kinds/object.ts";
import { isControlled } from "#ops/undo/plan/identity.ts";
import type { Draft } from "./draft.ts";
import { containersOf, templateOf } from "./inventory.ts";
import type { Selection } from "./selection.ts";

const tools = [
  {
    images: /\/kube-vip($|[-:@])/,
    cause:
      "kube-vip stops with the source's applications, and competes with Trivet's load balancer afterwards.",
    remedy:
      "Use a node's own address in the kubeconfigs of the migration and of the source's nodes. Afterwards, replace kube-vip with the settings api-address and load-balancer-pool.",
  },
  {
    images: /\/system-upgrade-controller($|[:@])/,
    cause:
      "The system-upgrade-controller will run its Plans on Trivet's nodes, which can cordon or drain them.",
    remedy: 'Before you migrate, delete the Plans that upgrade k3s. Use "trivet upgrade --cluster" instead.',
  },
];
const gitOpsMarks =
  /^((helm|kustomize)\.toolkit\.fluxcd\.io\/name|argocd\.argoproj\.io\/(instance|tracking-id))$/;

export function checkClusterTools(draft: Draft, selection: Selection): void {
  for (const { images, cause, remedy } of tools)
    draft.report(
      draft.workloadsWhere(({ spec }) => containersOf(spec).some(({ image = "" }) => images.test(image))),
      cause,
      remedy,
    );
  const isReplacedWorkload = (object: KubeObject): boolean =>
    templateOf(object) !== undefined &&
    !isControlled(object) &&
    !draft.copyOf(object) &&
    selection.componentOf(object) !== undefined;
  draft.report(
    draft.source.objects
      .filter(isReplacedWorkload)
      .filter(({ metadata }) =>
        Object.keys({ ...metadata.labels, ...metadata.annotations }).some((key) => gitOpsMarks.test(key)),
      ),
    "Trivet replaces these components, but Flux or Argo CD will install them again.",
    "Before you migrate, suspend their synchronization. Afterwards, remove them from your repository.",
  );
}
