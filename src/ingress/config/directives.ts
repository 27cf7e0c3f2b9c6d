/** Formats nginx configuration. Nothing is escaped: the only text from users is hostnames, which callers validate. */

export type Lines = (string | false | undefined | Lines)[];

export function block(head: string, ...body: Lines): string {
  return `${head} {\n${directives(body).replaceAll(/^(?=.)/gm, "  ")}}`;
}

export function directives(lines: Lines): string {
  return flatten(lines)
    .map((line) => `${line}${line.endsWith("}") ? "" : ";"}\n`)
    .join("");
}

export function lua(phase: string, call: string): string {
  return `${phase}_by_lua_block { ${call} }`;
}

/**
 * Caches about 30,000 TLS sessions, in memory that is allocated on demand. Session tickets are disabled, because each
 * reload would invalidate them and nginx before 1.23 never rotates their key.
 */
export function sessionCache(zone: string): Lines {
  return [`ssl_session_cache shared:${zone}:8m`, "ssl_session_timeout 1h", "ssl_session_tickets off"];
}

function flatten(lines: Lines): string[] {
  return lines.flatMap((each) => (Array.isArray(each) ? flatten(each) : each || []));
}
