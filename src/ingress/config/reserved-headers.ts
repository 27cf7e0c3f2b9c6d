/** Lists the request headers that a backend may trust, because ingress-nginx overwrites them. No client can set them. */

/** Returns the values for a request that comes directly from its client. `exchange.lua` sets them for the others. */
export function forwardingHeaders(scheme: string, port: number): Record<string, string> {
  return {
    "X-Real-IP": "$remote_addr",
    "X-Forwarded-For": "$remote_addr",
    "X-Forwarded-Proto": scheme,
    "X-Forwarded-Scheme": scheme,
    "X-Scheme": scheme,
    "X-Forwarded-Host": "$http_host",
    "X-Forwarded-Port": String(port),
  };
}

const removedHeaders = [
  "Forwarded",
  "Proxy",
  "X-Original-Forwarded-For",
  "X-Original-Forwarded-Host",
  "X-Original-URI",
  "SSL-Client-Cert",
  "SSL-Client-Verify",
  "SSL-Client-Subject-DN",
  "SSL-Client-Issuer-DN",
];

export const reservedHeaders: readonly string[] = [
  ...Object.keys(forwardingHeaders("", 0)),
  ...removedHeaders,
];
