/** Parsers and JSON schemas for the scalar values in config.yaml and in flags: ports, addresses, paths and names. */
import { isIP } from "node:net";
import { resolve } from "node:path";
import { parseDurationIn } from "#lib/base/duration.ts";
import { joinHostPort, stripBrackets } from "#lib/base/host-port.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { isValidPodFailover } from "#kube/contracts/pod-failover.ts";
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { familyOf, ipFamilies as allFamilies } from "#kube/kinds/ip-families.ts";
import { formatCidr, parseCidr } from "#kube/kinds/ip.ts";
import { dnsSubdomainErrors } from "#kube/kinds/names.ts";
import { checked, list, scalar, ShapeError, parseYamlBoolean } from "#kube/config-file/shapes.ts";
import type { Shape } from "#kube/config-file/shapes.ts";
import { defaultEtcdApiPort, defaultPorts } from "../defaults.ts";

const string = { type: "string" };
const portRange = { minimum: 1, maximum: 65_535 };
/** Every IPv4 host accepts packets of 576 bytes (RFC 791). */
const mtuRange = { minimum: 576, maximum: 65_535 };

export const text = scalar("a string", { type: ["string", "number", "boolean"] }, (input) => input);
export const yesOrNo = scalar("true or false", { type: "boolean" }, parseYamlBoolean);
export const port = scalar("a port number from 1 to 65535", { type: "integer", ...portRange }, parsePort);

export const mtu = scalar("a number of bytes from 576 to 65535", { type: "integer", ...mtuRange }, (input) =>
  parseIntegerIn(mtuRange, input),
);

export const path = scalar("a path", { ...string, minLength: 1 }, (input, location) => {
  // Under sudo or cloud-init, it is unclear whose home directory or environment would be meant.
  const [shellSyntax] = /^[~$][^/]*/.exec(input) ?? [];
  if (shellSyntax !== undefined)
    throw new ShapeError(
      location,
      `begins with ${JSON.stringify(shellSyntax)}, which only a shell expands: use an absolute path`,
    );
  return input === "" ? undefined : resolve(location.directory, input);
});

export const pathOrOutput = scalar('a path or "-"', path.schema, (input, location) =>
  input === "-" ? input : path.read(input, location),
);

export const count = scalar("a whole number", { type: "integer", minimum: 0 }, (input) =>
  /^\d{1,9}$/.test(input) ? Number(input) : undefined,
);

export const pathOrUrl = scalar("a directory or a URL", path.schema, (input, location) =>
  /^[^/]*:/.test(input) ? input : path.read(input, location),
);

/** Accepts false as "off", because Ansible and cloud-init use YAML 1.1, which converts one to the other. */
export const textOrOff = scalar("a string", text.schema, (input) =>
  parseYamlBoolean(input) === false ? "off" : input,
);

export const nodeName = scalar("a name", { type: ["string", "number"] }, (input, location) => {
  const name = input.toLowerCase();
  if (dnsSubdomainErrors(name).length === 0) return name;
  throw new ShapeError(
    location,
    `${JSON.stringify(input)} is not a valid node name: use letters, digits, "-" and ".", and begin and end each part with a letter or digit`,
  );
});

/** Returns the default name of a node. Throws if the host name cannot be used. */
export function nodeNameOfHost(hostName: string): string {
  const name = hostName.toLowerCase();
  if (dnsSubdomainErrors(name).length === 0) return name;
  const suggestion = name.match(/[a-z0-9]+/g)?.join("-") ?? "node1";
  throw new Error(
    `the host name ${JSON.stringify(hostName)} is not a valid node name, which may contain only letters, digits, "-" and ".". Choose a name, for example with "--name ${suggestion}"`,
  );
}

export const nodeAddress = scalar("an IPv4 or IPv6 address of this host", string, parseNodeAddress);

/**
 * Returns the canonical form, or undefined for an unusable address. A link-local address is ambiguous without an
 * interface.
 */
export function parseNodeAddress(input: string): string | undefined {
  return isIP(input) === 0 || /%|^fe80:|^::$/i.test(input) ? undefined : canonicalAddress(input);
}

/** A single founder could not learn from anyone that it replaces a machine. */
export const founders = checked(list(scalar("an IP address", string, parseNodeAddress)), (addresses) =>
  addresses.length < 2 || new Set(addresses).size < addresses.length
    ? "takes at least two addresses, without duplicates"
    : undefined,
);

export const ipFamilies = checked(
  list(
    scalar("ipv4 or ipv6", { enum: ["ipv4", "ipv6", "IPv4", "IPv6"] }, (input) =>
      allFamilies.find((each) => each.toLowerCase() === input.toLowerCase()),
    ),
  ),
  (families) =>
    families.length === 0 || new Set(families).size < families.length
      ? "takes ipv4, ipv6, or both, without duplicates"
      : undefined,
);

export const podRanges = ranges({ 4: [8, 24], 6: [32, 104] }, "10.42.0.0/16");
export const serviceRanges = ranges({ 4: [8, 24], 6: [64, 120] }, "10.43.0.0/16");

/**
 * Parses one CIDR, or one per IP family, comma-separated. `lengths` has each family's minimum and maximum prefix
 * length.
 */
function ranges(lengths: Record<4 | 6, [number, number]>, example: string): Shape<string> {
  const describeRange = (family: 4 | 6): string => `IPv${family} CIDR from /${lengths[family].join(" to /")}`;
  const cidrShape = scalar(
    `an ${describeRange(4)}, such as ${example}, or an ${describeRange(6)}`,
    string,
    (input) => {
      const cidr = isIP(input.split("/")[0]!) === 0 ? undefined : parseCidr(input);
      if (cidr === undefined || cidr.bits < lengths[cidr.family][0] || cidr.bits > lengths[cidr.family][1])
        return undefined;
      return formatCidr(cidr);
    },
  );
  const cidrList = checked(list(cidrShape), (all) =>
    all.length === 0 || new Set(all.map(familyOf)).size < all.length
      ? "takes one CIDR, or one per IP family"
      : undefined,
  );
  return { schema: cidrList.schema, read: (raw, location) => cidrList.read(raw, location).join() };
}

export const ipAddress = scalar("an IP address", string, canonicalIp);

export const apiAddress = scalar('an IP address, or "off"', { type: ["string", "boolean"] }, (input) =>
  parseYamlBoolean(input) === false ? "off" : canonicalIp(input),
);

export const certificateName = scalar("a DNS name or an IP address", string, (input) => {
  const name = input.toLowerCase();
  return isIP(name) !== 0 ? canonicalAddress(name) : isHostName(name.replace(/^\*\./, "")) ? name : undefined;
});

/** The parsed value is always HOST:PORT. */
export const apiEndpoint = scalar("HOST or HOST:PORT of a control-plane node", string, (input) => {
  const text = input.toLowerCase().replace(/^https:\/\/|\/$/g, "");
  const [, host = text, number = String(defaultPorts.api)] = /^(\[.*\]|[^:/]+)(?::(\d+))?$/.exec(text) ?? [];
  const validHost = isHostName(host) ? host : parseNodeAddress(stripBrackets(host));
  return validHost !== undefined && parsePort(number) ? joinHostPort(validHost, number) : undefined;
});

/** The parsed URL has no trailing slash. */
export const httpUrl = scalar(
  "a URL that begins with https:// or http://",
  { ...string, pattern: "^https?://" },
  (input, location) => {
    const url = URL.parse(input);
    if (url === null || !["http:", "https:"].includes(url.protocol)) return undefined;
    if (url.username !== "" || url.password !== "")
      throw new ShapeError(location, "must not contain a login");
    return url.origin + url.pathname.replace(/\/+$/, "");
  },
);

/** The parsed value is the port, or false if the etcd API is disabled. */
export const etcdApi = scalar(
  "a port number from 1 to 65535, true or false",
  { type: ["integer", "boolean"], ...portRange },
  (input) => parsePort(input) ?? (parseYamlBoolean(input) && defaultEtcdApiPort),
);

export const seconds = scalar(
  "a number of seconds or a duration such as 90s, 2m or 1d",
  { type: ["number", "string"], minimum: 0 },
  parseSeconds,
);

export const days = scalar(
  "a whole number of days, such as 30 or 30d",
  { type: ["integer", "string"], minimum: 0 },
  (input) => {
    const value = parseDurationIn("d", input) ?? NaN;
    return Number.isSafeInteger(value) && value >= 0 ? value : undefined;
  },
);

export const podFailover = scalar(
  clusterSettings.podFailover.type.expected,
  { type: ["string", "integer", "boolean"] },
  (input): number | "off" | undefined => {
    if (parseYamlBoolean(input) === false) return "off";
    const value = parseSeconds(input);
    return value !== undefined && isValidPodFailover(value) ? value : undefined;
  },
);

/** Unlike the API, this rejects leading zeros, which other tools read as octal. */
function canonicalIp(input: string): string | undefined {
  return isIP(input) === 0 ? undefined : clusterSettings.apiAddress.type.parse(input);
}

function parsePort(input: string): number | undefined {
  return parseIntegerIn(portRange, input);
}

function parseIntegerIn(range: { minimum: number; maximum: number }, input: string): number | undefined {
  const value = Number(input);
  return Number.isInteger(value) && value >= range.minimum && value <= range.maximum ? value : undefined;
}

function parseSeconds(input: string): number | undefined {
  return input.startsWith("-") ? undefined : parseDurationIn("s", input);
}

/** A name of only digits and dots is a mistyped IP address. */
function isHostName(name: string): boolean {
  return dnsSubdomainErrors(name).length === 0 && !/^[\d.]+$/.test(name);
}
