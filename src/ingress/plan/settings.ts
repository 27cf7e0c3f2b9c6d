/** Lists the keys of the add-on's ConfigMap, and finds those that have no effect. */
import { forwardingKeys } from "./forwarding.ts";
import { headerLimitKeys, parseHeaderLimits } from "./header-limits.ts";

/** The keys of ingress-nginx's ConfigMap that are implemented. */
export const nginxSettingKeys = [...forwardingKeys, ...headerLimitKeys];

const acmeKeys = /^acme-(directory|email|ca|(orders|certificates)-per-namespace)$/;

export function settingsProblems(settings: Record<string, string>): string[] {
  const ignored = Object.keys(settings).filter(
    (key) => !nginxSettingKeys.includes(key) && !acmeKeys.test(key),
  );
  return [
    ...(ignored.length > 0 ? [`these keys are not implemented and are ignored: ${ignored.join(", ")}`] : []),
    ...parseHeaderLimits(settings).problems,
  ];
}
