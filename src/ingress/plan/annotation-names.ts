/**
 * Recognizes the annotations of ingress-nginx and other controllers that restrict access. The built-in ingress
 * controller must enforce such an annotation or return 503, because ignoring it would expose the backend.
 */

export const nginxPrefix = "nginx.ingress.kubernetes.io/";
/** Used by early ingress-nginx, Traefik 1 and HAProxy Ingress. */
export const legacyPrefix = "ingress.kubernetes.io/";

/** Annotations that list allowed or denied source addresses. */
export const allowLists =
  /^(((nginx\.|traefik\.)?ingress\.kubernetes\.io|haproxy-ingress\.github\.io|k8s\.apisix\.apache\.org)\/(allow|white)list-source-range|(haproxy\.(org|com)|ingress\.kubernetes\.io)\/(allow-list|whitelist)|haproxy\.router\.openshift\.io\/ip_(allow|white)list|alb\.ingress\.kubernetes\.io\/inbound-cidrs)$/;
export const denyLists =
  /^(((nginx\.)?ingress\.kubernetes\.io|haproxy-ingress\.github\.io|k8s\.apisix\.apache\.org)\/(deny|block)list-source-range|(haproxy\.(org|com)|ingress\.kubernetes\.io)\/(deny-list|blacklist))$/;

/** Annotations with nginx directives for the paths of an Ingress (location) or for its entire hosts (server). */
export const locationSnippets =
  /^((nginx\.)?ingress\.kubernetes\.io\/configuration-snippet|nginx\.org\/location-snippets)$/;
export const serverSnippets =
  /^((nginx\.)?ingress\.kubernetes\.io\/server-snippet|nginx\.org\/server-snippets)$/;

/**
 * Prefixes of ingress controllers. Annotations of other tools, such as dashboards and cert-manager, never restrict
 * access.
 */
const controllers =
  /^[^/]*(ingress|nginx|haproxy|traefik|konghq|apisix|contour|pomerium|higress|ngrok|ambassador|citrix|f5\.com|bunkerweb|tyk\.io)|^zalando\.org\/skipper|^kubernetes\.io\/(elb|ingress)\./;
const restricting =
  /auth(?!ors?$)|(allow|white|deny|black|block)[-_]?list|source-range|cidrs|oidc|jwt|saml|modsec|owasp|app-protect|mtls|client-(ca|cert)|security-groups|ip-(restrict|polic)|access-control-policy|(^|[-_.])(deny|block|acl|waf(v2)?)($|[-_.])|^(proxy-ssl-(secret|verify)|secure-verify-ca-secret|server-ca|tls-verify|use-private-ip|http-allow-methods|allowed[-_].*|allow_any_.*)$/;
/** These attach configuration that Trivet cannot read, and that commonly holds access control. */
const opaque =
  /snippets?$|middlewares$|^(plugins|plugin-config-name|polic(y|ies)|traffic-policy|modules|router\.tls\.options|config-(backend|frontend)|skipper-(filter|predicate|routes)|conditions\..*)/;
/** These only tune or relax a restriction. */
const harmless =
  /^(auth-(cache|keepalive|method|realm)|limit-(white|allow)list|stream-snippet|modsecurity-transaction-id|allow_public_unauthenticated_access|cors-)/;

/** Returns true if ignoring the annotation could admit a client that it denies, or trust a backend that it verifies. */
export function isSecurityAnnotation(key: string, value: string): boolean {
  const name = key.slice(key.indexOf("/") + 1).toLowerCase();
  if (key === "alb.ingress.kubernetes.io/scheme") return value === "internal";
  // A custom entry point is a separate port, which is commonly reachable only from a private network.
  if (key === "traefik.ingress.kubernetes.io/router.entrypoints")
    return !value.split(",").some((each) => /^(web(-?secure)?|https?)$/i.test(each.trim()));
  if (!/[./]/.test(key) || !controllers.test(key) || harmless.test(name)) return false;
  return restricting.test(name) || opaque.test(name);
}

/**
 * Returns true if the original controller applies the annotation to all paths of a host, including those of other
 * Ingresses. TLS settings apply only if the Ingress names a host.
 */
export function isHostWide(key: string, namesHost: boolean): boolean {
  return serverSnippets.test(key) || (namesHost && /\/(auth-tls-|router\.tls\.options$)/.test(key));
}
