/** Defines the object names, annotations and ports of the ingress add-on. */

/** The name of the built-in IngressClass and GatewayClass. */
export const className = "trivet";
export const controllerName = "trivet.dev/ingress";
/** The controller of the compatibility class `traefik`. */
export const traefikControllerName = "trivet.dev/ingress-traefik";

/** Names both the add-on's Service and its settings ConfigMap. Nodes run a proxy while the Service exists. */
export const ingressMetadata = { namespace: "kube-system", name: "trivet-ingress" };
export const ingressKey = `${ingressMetadata.namespace}/${ingressMetadata.name}`;
/** The label on the EndpointSlices that point to the proxies. */
export const sliceManager = { label: "endpointslice.kubernetes.io/managed-by", value: "trivet.dev-ingress" };
/** The label on the Endpoints that point to the proxies. */
export const endpointsManager = { label: "endpoints.kubernetes.io/managed-by", value: sliceManager.value };

/** The API server path from which nodes stream the routing table. */
export const feedPath = "/trivet/v1/ingress";
/**
 * A Node annotation. Its JSON maps each port of the routing table to an error, or to "" if the node serves the port.
 */
export const portsAnnotation = "trivet.dev/ingress-ports";
/** An extra key in the ports annotation. It holds the error if a port needs h2c and the node does not support it. */
export const h2cKey = "h2c";
/** Another extra key. It holds the error while nginx runs an earlier configuration, and closes routes for that reason. */
export const reloadKey = "reload";
/** On an Ingress or Gateway, "true" requests ACME certificates. On a Secret, it marks a certificate issued by ACME. */
export const acmeAnnotation = "trivet.dev/acme";
/** On a Secret, proves that the cluster ordered the certificate, so that its renewal is exempt from the quotas. */
export const acmeSignatureAnnotation = "trivet.dev/acme-signature";
/** An Ingress annotation that lists the full names of annotations to ignore, even if they restrict access. */
export const ignoreAnnotation = "trivet.dev/ignore-annotations";
/** In a Gateway's `infrastructure.annotations`: any value but "false" keeps the Gateway inside the cluster. */
export const internalAnnotation = "trivet.dev/internal";

export const httpPort = 80;
export const httpsPort = 443;
