/** Reads the annotations that restrict access to an Ingress: address ranges, snippets and authentication. */
import { equalJson } from "#lib/base/json.ts";
import { allowLists, denyLists, locationSnippets, serverSnippets } from "./annotation-names.ts";
import type { Annotations } from "./annotations.ts";
import { isHeaderTemplate } from "./auth-headers.ts";
import { isFramingHeader } from "./filters.ts";
import type { AuthWaivers, Filter } from "./model.ts";
import { httpToken } from "./patterns.ts";
import type { AuthRequest, Protection } from "./sites.ts";
import { SnippetError } from "./snippet-syntax.ts";
import { translateSnippet } from "./snippets.ts";
import type { Snippet } from "./snippets.ts";

/** Matches the snippets that the manuals of authentication services recommend. The proxy always sends these headers. */
const redundantAuthSnippet =
  /^(proxy_set_header\s+X-Forwarded-(Host\s+\$(http_)?host|Method\s+\$request_method)\s*;\s*)+$/i;

/**
 * Guards are filters that can deny a request. `guards` apply to the Ingress's own paths, and `hostWide` to all paths
 * of its hosts. Errors are recorded in `annotations`.
 */
export function accessControlOf(
  annotations: Annotations,
  namespace: string,
): Omit<Protection, "isClosed"> & { hostWide: Pick<Protection, "guards" | "strippedHeaders"> } {
  const [pathSnippets, hostSnippets] = [
    snippetsOf(annotations, locationSnippets),
    snippetsOf(annotations, serverSnippets),
  ];
  const headersOf = (snippets: Snippet[]): string[] => snippets.flatMap((each) => [...each.strippedHeaders]);
  const admission = admissionOf(annotations, namespace);
  return {
    ...admission,
    guards: [
      ...sourcesOf(annotations, denyLists),
      ...admission.guards,
      ...pathSnippets.flatMap(({ guards }) => guards),
    ],
    strippedHeaders: headersOf([...pathSnippets, ...hostSnippets]),
    hostWide: {
      guards: hostSnippets.flatMap(({ guards }) => guards),
      strippedHeaders: headersOf(hostSnippets),
    },
  };
}

/**
 * With `satisfy: any`, the allow list and each authentication method admit a request on their own. Allow lists that
 * contradict each other remain mandatory.
 */
function admissionOf(
  annotations: Annotations,
  namespace: string,
): Pick<Protection, "guards" | "basicAuth" | "externalAuth"> {
  const guards = sourcesOf(annotations, allowLists);
  const externalAuth = externalAuthOf(annotations, namespace);
  const basicAuth = basicAuthOf(annotations, namespace, externalAuth !== undefined);
  const satisfy = annotations.text("satisfy", /^(any|all)$/, "any or all");
  if (satisfy !== "any" || !(basicAuth ?? externalAuth)) return { guards, basicAuth, externalAuth };
  const exempt = guards.every((each) => equalJson(each, guards[0])) ? guards[0]?.ranges : undefined;
  const waivers: AuthWaivers = {
    ...(exempt && { exempt }),
    ...(basicAuth && externalAuth && { isAlternative: true }),
  };
  return {
    guards: exempt ? [] : guards,
    basicAuth: basicAuth && { ...basicAuth, ...waivers },
    externalAuth: externalAuth && { ...externalAuth, ...waivers },
  };
}

function sourcesOf(annotations: Annotations, names: RegExp): Extract<Filter, { type: "sources" }>[] {
  return annotations.keys(names).flatMap((key) => {
    const ranges = annotations.ranges(key);
    return ranges ? [{ type: "sources", admits: names === allowLists, ranges }] : [];
  });
}

function snippetsOf(annotations: Annotations, names: RegExp): Snippet[] {
  return annotations.keys(names).flatMap((key) => {
    try {
      const snippet = translateSnippet(annotations.text(key, /^/) ?? "");
      const ignored = [...snippet.ignored].join(", ").slice(0, 200);
      if (ignored)
        annotations.warn(key, `has directives that are not implemented and are ignored: ${ignored}`);
      return snippet;
    } catch (error) {
      if (error instanceof SnippetError) return annotations.reject(key, error.message) ?? [];
      throw error;
    }
  });
}

function externalAuthOf(annotations: Annotations, namespace: string): AuthRequest | undefined {
  const urlPattern = /^http(s?):\/\/([\w$.-]+)(?::(\d+))?(\/[!-~]*)?$/;
  const [url, secure, hostname = "", port, uri = "/"] =
    urlPattern.exec(annotations.text("auth-url", urlPattern, "a URL") ?? "") ?? [];
  const signIn = signInOf(annotations);
  const headers = (annotations.list("auth-response-headers") ?? []).filter((name) => !isFramingHeader(name));
  if (!headers.every((name) => httpToken.test(name)))
    annotations.reject("auth-response-headers", "must be a list of header names");
  const method = annotations.text(
    "auth-method",
    /^(GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS)$/,
    "an HTTP method",
  );
  const redirect = annotations.text("auth-request-redirect");
  if (redirect && !isHeaderTemplate(redirect))
    annotations.reject("auth-request-redirect", "must be a URL with only supported variables");
  const headersName = annotations.text("auth-proxy-set-headers");
  const optional = {
    ...(redirect && { redirect }),
    ...(headersName && { headersKey: keyIn(namespace, headersName) }),
    ...(signIn && { signIn }),
    ...(method && { method }),
    ...(annotations.flag("auth-always-set-cookie") && { alwaysSetsCookies: true as const }),
  };
  annotations.text(
    "auth-snippet",
    redundantAuthSnippet,
    "limited to X-Forwarded-Host and X-Forwarded-Method, which are always sent",
  );
  if (url === undefined) return undefined;
  return {
    isTls: secure === "s",
    hostname,
    port: Number(port ?? (secure ? 443 : 80)),
    uri,
    headers,
    ...optional,
  };
}

/** Returns the sign-in URL, and adds the redirect parameter unless the URL already has it. */
function signInOf(annotations: Annotations): string | undefined {
  const url = annotations.text("auth-signin", /^((https?|\$scheme):\/\/|\/)[!-~]*$/, "a URL");
  const name =
    annotations.text("auth-signin-redirect-param", /^[\w-]{1,256}$/, "the name of a parameter") ?? "rd";
  if (url === undefined || RegExp(`[?&]${name}=`).test(url)) return url;
  return `${url}${url.includes("?") ? "&" : "?"}${name}=$scheme://$http_host$escaped_request_uri`;
}

/** Traefik 1 uses the type "forward" with `auth-url`. In HAProxy Ingress, `auth-secret` alone enables basic auth. */
function basicAuthOf(annotations: Annotations, namespace: string, hasUrl: boolean): Protection["basicAuth"] {
  const type = annotations.text("auth-type", hasUrl ? /^(basic|forward)$/ : /^basic$/, "basic");
  const name = annotations.text("auth-secret");
  const isMap =
    annotations.text("auth-secret-type", /^auth-(file|map)$/, "auth-file or auth-map") === "auth-map";
  const realm = annotations.text("auth-realm", /^\P{Cc}+$/u)?.replaceAll(/["\\]/g, "");
  if (type !== "basic" && (name === undefined || hasUrl)) return undefined;
  // In nginx, the realm "off" would disable authentication.
  return {
    secretKey: keyIn(namespace, name ?? ""),
    isMap,
    realm: !realm || realm === "off" ? "Login" : realm,
  };
}

/** Returns the key for "NAME" or "NAMESPACE/NAME". A reference to another namespace gets a key that no object has. */
function keyIn(namespace: string, reference: string): string {
  return reference.startsWith(`${namespace}/`) ? reference : `${namespace}/${reference}`;
}
