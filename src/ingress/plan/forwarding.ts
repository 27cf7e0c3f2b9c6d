/** Reads which proxies in front of the nodes are trusted. The keys of the settings are those of ingress-nginx. */
import type { ConfigData } from "#kube/contracts/config-key.ts";
import { ingressKey } from "../names.ts";
import { hexRangeOf, parseRange } from "./address-ranges.ts";
import type { Draft } from "./draft.ts";
import type { Forwarding } from "./model.ts";
import { httpToken } from "./patterns.ts";

const switchKeys = ["use-forwarded-headers", "enable-real-ip"];
const proxiesKey = "proxy-real-ip-cidr";
const headerKey = "forwarded-for-header";
export const forwardingKeys = [...switchKeys, proxiesKey, headerKey];

const defaultHeader = "x-forwarded-for";
/** ingress-nginx trusts every address by default, which lets any client forge an address of an allow list. */
const defaultProxies = "127.0.0.0/8, 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, ::1, fc00::/7";

export function trustProxies(draft: Draft): void {
  const { forwarding, errors } = parseForwarding(draft.view.get("ConfigMap", ingressKey)?.data ?? {});
  if (forwarding) draft.put("forwarding", () => forwarding);
  for (const error of errors)
    draft.errors.add(`ConfigMap ${ingressKey}: ${error}, so source ranges deny all forwarded requests`);
}

/** Invalid settings are not ignored: all clients would get their proxy's address, which an allow list may contain. */
export function parseForwarding(settings: ConfigData): { forwarding?: Forwarding; errors: string[] } {
  const textOf = (key: string): string => settings[key]?.trim().toLowerCase() ?? "";
  const switchedOn = switchKeys.filter((key) => !/^(false|f|0|)$/.test(textOf(key)));
  if (switchedOn.length === 0) return { errors: [] };
  const errors = switchedOn
    .filter((key) => !/^(true|t|1)$/.test(textOf(key)))
    .map((key) => `${key} is neither true nor false`);
  const listed = (textOf(proxiesKey) || defaultProxies).match(/[^\s,]+/g) ?? [];
  const proxies = listed.flatMap((each) => parseRange(each) ?? []).map(hexRangeOf);
  if (proxies.length === 0 || proxies.length < listed.length)
    errors.push(`${proxiesKey} is not a list of addresses and CIDRs`);
  const header = httpToken.test(textOf(headerKey)) ? textOf(headerKey) : defaultHeader;
  if (textOf(headerKey) !== "" && textOf(headerKey) !== header)
    errors.push(`${headerKey} is not a header name`);
  const trustsScheme = switchedOn.includes("use-forwarded-headers");
  return {
    forwarding: { proxies, header, trustsScheme, ...(errors.length > 0 && { isInvalid: true }) },
    errors,
  };
}
