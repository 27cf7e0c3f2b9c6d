/** The shapes of single values: ports, addresses, paths, names. */
import { isIP, isIPv4 } from "node:net";
import { resolve } from "node:path";
import { truthOf } from "#apiconfig/layout.ts";
import { isPodFailover, podFailoverSeconds } from "#base/pod-failover.ts";
import { defaultEtcdApiPort, defaultPorts } from "#cluster/identity.ts";
import { formatIp, parseIp } from "#kinds/ip.ts";
import { dnsSubdomainErrors } from "#kinds/names.ts";
import { parseDuration } from "#kinds/time.ts";
import { scalar, ShapeError } from "./shapes.ts";

const string = { type: "string" };
const portRange = { minimum: 1, maximum: 65_535 };

export const text = scalar("a text", { type: ["string", "number", "boolean"] }, (typed) => typed);
export const yesOrNo = scalar("true or false", { type: "boolean" }, truthOf);
export const port = scalar("a port number from 1 to 65535", { type: "integer", ...portRange }, portOf);

export const path = scalar("a path", { ...string, minLength: 1 }, (typed, { directory }) =>
  typed === "" ? undefined : resolve(directory, typed),
);

export const pathOrOutput = scalar('a path or "-"', path.schema, (typed, place) =>
  typed === "-" ? typed : path.read(typed, place),
);

export const count = scalar("a whole number", { type: "integer", minimum: 0 }, (typed) =>
  /^\d{1,9}$/.test(typed) ? Number(typed) : undefined,
);

export const pathOrUrl = scalar("a directory or a URL", path.schema, (typed, place) =>
  /^[^/]*:/.test(typed) ? typed : path.read(typed, place),
);

/** To YAML 1.1, which Ansible and cloud-init write, "off" is false. */
export const textOrOff = scalar("a text", text.schema, (typed) => (truthOf(typed) === false ? "off" : typed));

export const nodeName = scalar("a name", { type: ["string", "number"] }, (typed, place) => {
  const name = typed.toLowerCase();
  if (/^[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?$/.test(name)) return name;
  throw new ShapeError(
    place,
    `${JSON.stringify(name)} can't be a node's name: lower-case letters, digits, "-" and "." are allowed`,
  );
});

export const nodeAddress = scalar("an IPv4 address of this machine", { ...string, format: "ipv4" }, (typed) =>
  isIPv4(typed) ? typed : undefined,
);

const blockPattern = /^([\d.]+)\/([89]|1\d|2[0-4])$/;

export const addressBlock = scalar(
  "an IPv4 block from /8 to /24, such as 10.42.0.0/16",
  { ...string, pattern: blockPattern.source },
  (typed) => (isIPv4(blockPattern.exec(typed)?.[1] ?? "") ? typed : undefined),
);

export const ipAddress = scalar("an IP address", string, usualSpelling);

export const apiAddress = scalar('an IP address, or "off"', { type: ["string", "boolean"] }, (typed) =>
  truthOf(typed) === false ? "off" : usualSpelling(typed),
);

export const certificateName = scalar("a DNS name or an IP address", string, (typed) => {
  const name = typed.toLowerCase();
  return isIP(name) !== 0 || isHostName(name.replace(/^\*\./, "")) ? name : undefined;
});

/** As HOST:PORT. */
export const apiEndpoint = scalar("HOST or HOST:PORT of a control-plane node", string, (typed) => {
  const [, host = "", number = String(defaultPorts.api)] =
    /^(?:https:\/\/)?([^:/]+)(?::(\d+))?\/?$/.exec(typed.toLowerCase()) ?? [];
  return (isIPv4(host) || isHostName(host)) && portOf(number) ? `${host}:${number}` : undefined;
});

/** Without a final slash. */
export const httpUrl = scalar(
  "a URL that begins with https:// or http://",
  { ...string, pattern: "^https?://" },
  (typed, place) => {
    const url = URL.parse(typed);
    if (url === null || !["http:", "https:"].includes(url.protocol)) return undefined;
    if (url.username !== "" || url.password !== "") throw new ShapeError(place, "must not contain a login");
    return url.origin + url.pathname.replace(/\/+$/, "");
  },
);

/** The port, or false. */
export const etcdApi = scalar(
  "a port number from 1 to 65535, true or false",
  { type: ["integer", "boolean"], ...portRange },
  (typed) => portOf(typed) ?? (truthOf(typed) && defaultEtcdApiPort),
);

export const seconds = scalar("a number of seconds", { type: ["number", "string"], minimum: 0 }, secondsOf);

export const podFailover = scalar(
  `whole seconds from ${podFailoverSeconds.least}s to ${podFailoverSeconds.most / 3600}h, such as 20s or 2m, or "off" for Kubernetes' 5 minutes`,
  { type: ["string", "integer", "boolean"] },
  (typed): number | "off" | undefined => {
    if (truthOf(typed) === false) return "off";
    const value = secondsOf(typed);
    return value !== undefined && isPodFailover(value) ? value : undefined;
  },
);

function usualSpelling(typed: string): string | undefined {
  const ip = isIP(typed) === 0 ? undefined : parseIp(typed);
  return ip && formatIp(ip);
}

function portOf(typed: string): number | undefined {
  const value = Number(typed);
  return Number.isInteger(value) && value >= portRange.minimum && value <= portRange.maximum
    ? value
    : undefined;
}

/** Of "90", "90s" or "1m30s". */
function secondsOf(typed: string): number | undefined {
  if (/^\d*\.?\d+$/.test(typed)) return Number(typed);
  return /^(\d+(\.\d+)?[hms])+$/.test(typed) ? parseDuration(typed) / 1000 : undefined;
}

/** Digits and dots alone are a mistyped address. */
function isHostName(name: string): boolean {
  return dnsSubdomainErrors(name).length === 0 && !/^[\d.]+$/.test(name);
}
