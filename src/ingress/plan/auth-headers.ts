/** Validates the headers that `auth-proxy-set-headers` and `auth-request-redirect` set on an authentication request. */
import { sizeOf } from "./budgets.ts";
import { isFramingHeader } from "./filters.ts";
import type { Filter } from "./model.ts";
import { httpToken } from "./patterns.ts";

const headersMax = 100;
const bytesMax = 8192;
/** The variables that `templates.header` in `templates.lua` expands. */
const variable =
  /^((pass_access_)?scheme|(best_http_)?host|((escaped_)?request_)?uri|(is_)?args|query_string|request_method|remote_addr|(http|cookie)_\w+)$/;

export function isHeaderTemplate(text: string): boolean {
  return (
    /^\P{Cc}*$/u.test(text) &&
    text.matchAll(/\$(?:\{(\w+)\}|(\w*))/g).every(([, braced, bare = ""]) => variable.test(braced ?? bare))
  );
}

/**
 * Returns the filter for the data of a ConfigMap, or an error text. No header may be dropped, because it can tell the
 * authentication service which rights to require. Errors quote no values, which can be credentials.
 */
export function authHeadersFilter(data: Record<string, string>, hasBasicAuth: boolean): Filter | string {
  const headers = Object.entries(data).map(([name, value]) => [name.toLowerCase(), value.trim()] as const);
  if (headers.length > headersMax || sizeOf(headers) > bytesMax)
    return `is limited to ${headersMax} headers and ${bytesMax} bytes`;
  for (const [name, value] of headers) {
    const canonical = name.replaceAll("_", "-");
    if (!httpToken.test(name) || isFramingHeader(canonical) || name === "upgrade")
      return `cannot set ${name}`;
    // nginx would check this header instead of the client's password.
    if (name === "authorization" && hasBasicAuth)
      return `cannot set ${name} together with basic authentication`;
    if (!isHeaderTemplate(value)) return `must give ${name} one line of text with only supported variables`;
  }
  return { type: "authRequestHeaders", templates: Object.fromEntries(headers) };
}
