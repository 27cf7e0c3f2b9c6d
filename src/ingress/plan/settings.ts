/** Lists the keys of the add-on's ConfigMap, and validates their values with the parsers that read them. */
import { errorsFor, textType } from "#kube/contracts/config-key.ts";
import type { ConfigMapRules } from "#kube/contracts/config-key.ts";
import { forwardingKeys, parseForwarding } from "./forwarding.ts";
import { bufferSize, headerLimitKeys, parseHeaderLimits } from "./header-limits.ts";

/** The keys of ingress-nginx's ConfigMap that are implemented. */
export const nginxSettingKeys = [...forwardingKeys, ...headerLimitKeys];

export const acmeLimit = textType("a whole number", (text) => /^\d*$/.test(text.trim()));

/** An empty value selects the default. */
const acmeTypes = new Map([
  ["acme-directory", textType("an https URL", (text) => !text || URL.parse(text)?.protocol === "https:")],
  ["acme-email", textType("an email address", (text) => !text || text.includes("@"))],
  ["acme-ca", textType("certificates in PEM format", (text) => !text || text.includes("CERTIFICATE-----"))],
  ["acme-orders-per-namespace", acmeLimit],
  ["acme-certificates-per-namespace", acmeLimit],
]);

export const settingsRules: ConfigMapRules = {
  errorsOf: (key, text) =>
    forwardingKeys.includes(key)
      ? parseForwarding({ "enable-real-ip": "true", [key]: text }).errors
      : errorsFor(headerLimitKeys.includes(key) ? bufferSize : acmeTypes.get(key), text),
  warningsOf: (data) => parseHeaderLimits(data).problems,
  isUserOwned: true,
};
