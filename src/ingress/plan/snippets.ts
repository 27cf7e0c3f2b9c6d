/**
 * Translates the access control in an Ingress annotation such as `configuration-snippet` into request filters (guards)
 * for the ingress proxy. A directive is rejected unless it is implemented or known not to restrict access. nginx
 * applies one `location` to a request. Here every matching `location` applies, which can only deny more requests.
 */
import { allAddresses, deniedRanges, parseRange } from "./address-ranges.ts";
import type { AccessRule } from "./address-ranges.ts";
import { isFramingHeader } from "./filters.ts";
import { isWithinDefaultLimits } from "./header-limits.ts";
import type { Condition, Filter } from "./model.ts";
import { escapeRegex, isRegex, httpToken } from "./patterns.ts";
import { parseSnippet, unsupported } from "./snippet-syntax.ts";
import type { Directive } from "./snippet-syntax.ts";

export interface Snippet {
  guards: Filter[];
  /** The lowercase names of request headers that the snippet overwrites, and that a backend may therefore trust. */
  strippedHeaders: Set<string>;
  /** The names of directives that have no effect. */
  ignored: Set<string>;
}

/** Directives that only affect responses, logging or tuning. Ignoring `satisfy` can only make access stricter. */
const harmless = [
  /^(add_(header|trailer)|more_(set|clear)_headers|expires|etag|charset|default_type|server_tokens|error_page)$/,
  /^(set|auth_request_set|satisfy|resolver|sendfile|send_timeout|chunked_transfer_encoding|if_modified_since)$/,
  /^(underscores_in_headers|ignore_invalid_headers|large_client_header_buffers|(absolute|port_in)_redirect)$/,
  /^(gzip|brotli|subs?_filter|client_|keepalive|tcp_|http2_|log_|limit_(req|conn|rate)|open(tracing|telemetry))|_log$/,
  /^(proxy|grpc|fastcgi)_(\w*(timeout|buffer|cache|temp_file)|(hide|pass)_header|cookie_|next_upstream|ignore_)/,
  /^(proxy|grpc)_(redirect|http_version|intercept_errors|socket_keepalive|headers_hash|ssl_(name|server_name|protocols|session))/,
  /^ssl_(protocols|ciphers|prefer_server_ciphers|session_|stapling)/,
];
const harmlessWhenOff = /^(auth_basic|auth_request|modsecurity|ssl_verify_client|(proxy|grpc)_ssl_verify)$/;

/** The proxy sets these itself. */
const proxyHeaders = /^(host|upgrade|x-real-ip|x-scheme|x-forwarded-(for|proto|scheme|host|port))$/;
/** Backends expect these headers from clients, so they are stripped only if a snippet clears them. */
const clientHeaders =
  /^(authorization|cookie|origin|referer|user-agent|range|destination|(accept|content|cache|sec|if)\b.*)$/;

const conditionVariables =
  /^\$(uri|request_uri|args|host|scheme|request_method|remote_addr|(http|arg|cookie)_\w+)$/;
const templateVariables =
  /\$\{?(\d|(scheme|host|(best_)?http_host|uri|args|is_args|query_string|(escaped_)?request_uri)\b)/g;

/** Throws a SnippetError if a directive may restrict access and is not implemented. */
export function translateSnippet(text: string): Snippet {
  const snippet: Snippet = { guards: [], strippedHeaders: new Set(), ignored: new Set() };
  return { ...snippet, guards: filtersOf(parseSnippet(text), snippet) };
}

/** nginx runs `return` before `deny`, whatever their order. */
function filtersOf(directives: Directive[], snippet: Snippet): Filter[] {
  const isRule = ({ name, block }: Directive): boolean => !block && (name === "allow" || name === "deny");
  const ranges = deniedRanges(directives.filter(isRule).flatMap(accessRulesOf));
  const filters = directives.filter((each) => !isRule(each)).flatMap((each) => translate(each, snippet));
  return ranges.length > 0 ? [...filters, { type: "sources", admits: false, ranges }] : filters;
}

function translate(directive: Directive, snippet: Snippet): Filter[] {
  const { name, args, block } = directive;
  if (block) return conditionalOf(directive, block, snippet);
  if (isWithinDefaultLimits(name, args)) return [];
  if (name === "return") return [returnOf(args)];
  if (name === "internal") return [{ type: "answer", status: 404 }];
  // Helm charts use internal rewrites to map service discovery paths to their applications.
  const isDiscovery = name === "rewrite" && /^\^\/\\?\.well-known\//.test(args[0] ?? "");
  if (name === "rewrite" && !isDiscovery) return [redirectOf(args)];
  if (/^(proxy|grpc)_set_header$/.test(name) && args.length === 2) stripHeader(args[0]!, args[1]!, snippet);
  else if (/^more_(set|clear)_input_headers$/.test(name))
    for (const [header = "", value = ""] of args.map((each) => each.split(/:\s*(.*)/s)))
      stripHeader(header, value, snippet);
  else if (!isDiscovery && !isHarmless(directive)) throw unsupported(name);
  snippet.ignored.add(name);
  return [];
}

function isHarmless({ name, args }: Directive): boolean {
  // After a missing semicolon, the next directive appears among the arguments.
  if (
    args
      .slice(1, -1)
      .some((each) => /^(allow|deny|return|auth_basic|auth_request)$/.test(each) && args.at(-1) !== "always")
  )
    return false;
  return harmless.some((each) => each.test(name)) || (harmlessWhenOff.test(name) && args.join() === "off");
}

function stripHeader(header: string, value: string, { strippedHeaders }: Snippet): void {
  const name = header.toLowerCase();
  if (!httpToken.test(name) || name.includes("*")) throw unsupported(header);
  const isForwarded = value.toLowerCase().includes(`$http_${name.replaceAll("-", "_")}`);
  if (isForwarded || isFramingHeader(name) || proxyHeaders.test(name)) return;
  if (value === "" || !clientHeaders.test(name)) strippedHeaders.add(name);
}

function accessRulesOf({ name, args }: Directive): AccessRule[] {
  const ranges = args.join(" ") === "all" ? allAddresses : [parseRange(args.join(" "))];
  return ranges.map((range) => {
    if (!range) throw unsupported(name);
    return { admits: name === "allow", range };
  });
}

function conditionalOf({ name, args }: Directive, block: Directive[], snippet: Snippet): Filter[] {
  const parseCondition = new Map([
    ["location", locationOf],
    ["if", comparisonOf],
    ["limit_except", otherMethods],
  ]).get(name);
  if (!parseCondition) throw unsupported(name);
  // A named location is reachable only through directives that are ignored or rejected.
  if (name === "location" && args[0]?.startsWith("@")) return [];
  // The response to a CORS preflight is useless without its headers, so the backend gets the request.
  const isPreflight = name === "if" && /^[^!]*(=|~\*?) \w*options ?\)$/i.test(args.join(" "));
  const kept = block.filter(
    (each) => !(isPreflight && each.name === "return" && each.args[0]?.startsWith("20")),
  );
  const filters = filtersOf(kept, snippet);
  if (filters.length === 0) return [];
  const condition = parseCondition(args);
  if (!condition || !isRegex(condition.regex)) throw unsupported(name);
  return [{ type: "when", ...condition, filters }];
}

function locationOf(args: string[]): Condition | undefined {
  const [, modifier = "", path] = /^(=|\^~|~\*?|(?=\/)) ?(.+)$/s.exec(args.join(" ")) ?? [];
  if (path === undefined || args.length > (modifier ? 2 : 1)) return undefined;
  const regex = modifier === "" || modifier === "^~" ? escapeRegex(path) : regexOf(modifier, path);
  return { variable: "uri", regex, isNegated: false };
}

function comparisonOf(args: string[]): Condition | undefined {
  if (!args[0]?.startsWith("(") || !args.at(-1)?.endsWith(")")) return undefined;
  const opened = args[0] === "(" ? args.slice(1) : args.with(0, args[0].slice(1));
  const words = opened.at(-1) === ")" ? opened.slice(0, -1) : opened.with(-1, opened.at(-1)!.slice(0, -1));
  const [name = "", operator = "", value = ""] = words;
  const variable = conditionVariables.exec(name.toLowerCase().replace("$query_string", "$args"))?.[1];
  if (variable === undefined) return undefined;
  if (words.length === 1) return { variable, regex: "0?$", isNegated: true };
  const [, not, modifier] = /^(!?)(=|~\*?)$/.exec(operator) ?? [];
  if (words.length !== 3 || !modifier || (modifier === "=" && value.includes("$"))) return undefined;
  return { variable, regex: regexOf(modifier, value), isNegated: not === "!" };
}

function otherMethods(args: string[]): Condition {
  const methods = args.map((each) => escapeRegex(each.toUpperCase()).replace(/^GET$/, "GET|HEAD"));
  return { variable: "request_method", regex: `(?:${methods.join("|")})$`, isNegated: true };
}

/** nginx searches the whole text, whereas the proxy anchors at the start. "$" would also accept a trailing newline. */
function regexOf(modifier: string, value: string): string {
  if (modifier === "=") return `${escapeRegex(value)}(?!.)`;
  if (!isRegex(value)) throw unsupported(value);
  return `${modifier === "~*" ? "(?i)" : ""}.*?(?:${value})`;
}

function returnOf(args: string[]): Filter {
  const [code = "", text, extra] = /^\d+$/.test(args[0] ?? "") ? args : ["302", ...args];
  const status = Number(code);
  if (extra !== undefined || !/^(20[04]|30[12378]|[45]\d\d)$/.test(code)) throw unsupported("return");
  if (code.startsWith("3")) return { type: "answer", status, location: urlOf(text ?? "", "return") };
  return { type: "answer", status, ...(status === 200 && { body: text ?? "" }) };
}

/** An internal rewrite can hide paths of the backend, and is not implemented. */
function redirectOf([pattern = "", target = "", flag = "", extra]: string[]): Filter {
  const isRedirect = /^(redirect|permanent)$/.test(flag) || /^(https?:\/\/|\$scheme)/.test(target);
  if (!isRedirect || extra !== undefined) throw unsupported("rewrite");
  const location = urlOf(target.replace(/\?$/, ""), "rewrite");
  const answer: Filter = {
    type: "answer",
    status: flag === "permanent" ? 301 : 302,
    location,
    keepsQuery: !target.endsWith("?"),
  };
  return { type: "when", variable: "uri", regex: regexOf("~", pattern), isNegated: false, filters: [answer] };
}

function urlOf(text: string, directive: string): string {
  const url = text.replaceAll("$server_name", "$host");
  if (!/^[!-~]+$/.test(url) || url.replaceAll(templateVariables, "").includes("$"))
    throw unsupported(directive);
  return url;
}
