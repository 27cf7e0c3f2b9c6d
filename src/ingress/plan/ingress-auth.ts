/** The annotations of ingress-nginx that ask for a login: by password, or by asking another Service. */
import type { Annotations } from "./annotations.ts";
import type { Backend, Draft } from "./draft.ts";
import { isFraming } from "./filters.ts";
import type { Filter } from "./model.ts";
import { isProblem } from "./view.ts";
import type { Problem } from "./view.ts";

/**
 * Finds who serves a URL, among Services and Ingresses. No other address is asked: the proxy is in the node's network,
 * where it reaches what a pod does not. `asker` is the Ingress's namespace.
 */
export type FindBackend = (
  url: {
    isTls: boolean;
    hostname: string;
    port?: number;
    path: string;
  },
  asker: string,
) => Backend | Problem;

/** Beside those that have no cost of their own choosing: bcrypt, SHA-crypt and yescrypt. */
const quickHash = /^\$((apr)?1|2[abxy]\$(0\d|10)|[56](\$rounds=\d{1,5}|(?!\$rounds=))|y\$j9T)\$|^[^$_]|^$/;

/** The snippets that the manuals of login services ask for. */
const sentAnyway =
  /^(proxy_set_header\s+X-Forwarded-(Host\s+\$(http_)?host|Method\s+\$request_method)\s*;\s*)+$/i;

/** For each host of the Ingress, since a URL may have `$host`. What goes wrong is noted in `annotations`. */
export function loginsOf(
  draft: Draft,
  annotations: Annotations,
  namespace: string,
  find: FindBackend,
): (host: string) => Filter[] {
  const basic = basicAuthOf(draft, annotations, namespace);
  const url = annotations.text("auth-url", /^https?:\/\/[\w$.-]+(:\d+)?(\/[!-~]*)?$/, "a URL");
  const signIn = signInOf(annotations);
  const headers = (annotations.list("auth-response-headers") ?? []).filter((name) => !isFraming(name));
  const method = annotations.text("auth-method", /^(GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS)$/, "a method");
  const more = {
    ...(signIn && { signIn }),
    ...(method && { method }),
    ...(annotations.flag("auth-always-set-cookie") && { alwaysSetsCookies: true as const }),
  };
  annotations.text(
    "auth-snippet",
    sentAnyway,
    "no more than X-Forwarded-Host and X-Forwarded-Method, which are sent anyway",
  );
  if (url === undefined) return always(basic);
  return (host) => {
    const [, secure, named = "", port, uri = "/"] =
      /^http(s?):\/\/([^:/]+)(?::(\d+))?(\/.*)?$/.exec(url) ?? [];
    const hostname = named.replace(/^\$(http_)?host$/, () => host);
    const backend = find(
      { isTls: secure === "s", hostname, path: uri, ...(port && { port: Number(port) }) },
      namespace,
    );
    if (isProblem(backend))
      return annotations.refuse("auth-url", `can't be asked (${backend.message})`) ?? [];
    const { key, transport } = backend;
    return [
      ...basic,
      { type: "externalAuth", backend: key, transport, hostname: named, uri, headers, ...more },
    ];
  };
}

export function asksForLogin(annotations: Annotations): boolean {
  return annotations.has("auth-type") || annotations.has("auth-url");
}

/** Made apart from the draft, which it would keep in memory for as long as its Ingress is known. */
function always(filters: Filter[]): () => Filter[] {
  return () => filters;
}

/** With the way back, unless it names one. */
function signInOf(annotations: Annotations): string | undefined {
  const url = annotations.text("auth-signin", /^((https?|\$scheme):\/\/|\/)[!-~]*$/, "a URL");
  const name = annotations.text("auth-signin-redirect-param", /^[\w-]+$/, "the name of a parameter") ?? "rd";
  if (url === undefined || RegExp(`[?&]${name}=`).test(url)) return url;
  return `${url}${url.includes("?") ? "&" : "?"}${name}=$scheme://$http_host$escaped_request_uri`;
}

function basicAuthOf(draft: Draft, annotations: Annotations, namespace: string): Filter[] {
  const type = annotations.text("auth-type", /^basic$/, "basic");
  const name = annotations.text("auth-secret")?.replace(`${namespace}/`, "");
  annotations.text("auth-secret-type", /^auth-file$/, "auth-file");
  const realm = annotations.text("auth-realm")?.replaceAll(/["\\]/g, "");
  if (type === undefined) return [];
  const users = name && draft.view.get("Secret", `${namespace}/${name}`)?.data?.["auth"];
  if (!users)
    return annotations.refuse("auth-secret", `must name a Secret in ${namespace} with the key auth`) ?? [];
  if (!users.split("\n").every(isQuickToCheck))
    return (
      annotations.refuse("auth-secret", "has a hash that is unknown, or slower than bcrypt of cost 10") ?? []
    );
  // For nginx, the realm "off" means that nobody is asked.
  return [
    { type: "basicAuth", users: draft.addFile(users), realm: !realm || realm === "off" ? "Login" : realm },
  ];
}

/** A worker checks the password of each request, and serves nobody else meanwhile. */
function isQuickToCheck(line: string): boolean {
  return (
    line.startsWith("#") ||
    line
      .split(":")
      .slice(1, 2)
      .every((hash) => quickHash.test(hash))
  );
}
