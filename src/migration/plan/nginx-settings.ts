/**
 * Translates the global ConfigMap of MicroK8s' ingress-nginx. Its access control becomes annotations on each Ingress,
 * which Trivet either enforces or answers with 503. Dropping it would expose the applications.
 */
import { ingressMetadata } from "#ingress/names.ts";
import { nginxPrefix } from "#ingress/plan/annotation-names.ts";
import { nginxSettingKeys } from "#ingress/plan/settings.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Draft } from "./draft.ts";
import { dataOf } from "./inventory.ts";

/** Settings that are the default of the annotation with the same name. */
const defaults =
  /^((white|deny)list-source-range|proxy-body-size|proxy-(connect|read|send)-timeout|(force-)?ssl-redirect|server-snippet|enable-modsecurity)$/;
/** ingress-nginx applies this setting in addition to the annotation. */
const additive = "server-snippet";

export function translateNginxSettings(draft: Draft, ingresses: readonly KubeObject[]): void {
  const origin = draft.source.get("ConfigMap", "ingress", "nginx-load-balancer-microk8s-conf");
  if (origin === undefined || draft.copyOf(origin)) return;
  const {
    shared = [],
    inherited = [],
    others = [],
  } = Object.groupBy(Object.entries(dataOf(origin)), ([key]) => {
    if (nginxSettingKeys.includes(key)) return "shared";
    return defaults.test(key) || /^(global-auth|block)-/.test(key) ? "inherited" : "others";
  });
  draft.addSettings(ingressMetadata, Object.fromEntries(shared), [origin]);
  for (const ingress of ingresses) {
    const own = { ...ingress.metadata.annotations };
    for (const [key, value] of inherited.filter(([each]) => !isOverridden(each, own))) {
      const name = key.replace(/^global-/, "");
      const ownSnippet = key === additive && own[nginxPrefix + name];
      ingress.metadata.annotations![nginxPrefix + name] = ownSnippet ? `${ownSnippet}\n${value}` : value;
      draft.copyOf(ingress)!.notes.push(`gets the annotation ${name} from the global settings`);
    }
  }
  if (others.length > 0)
    draft.report(
      [origin],
      `These settings of ingress-nginx are not translated: ${others.map(([key]) => key).join(", ")}.`,
      "Where an annotation has the same effect, set it on each Ingress.",
    );
}

function isOverridden(key: string, annotations: Readonly<Record<string, string>>): boolean {
  const read = (name: string): string | undefined => annotations[nginxPrefix + name];
  if (key.startsWith("global-auth-"))
    return Boolean(read("auth-url")) || read("enable-global-auth") === "false";
  return key !== additive && Boolean(read(key) ?? read(key.replace("whitelist", "allowlist")));
}
