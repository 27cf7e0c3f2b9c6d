/**
 * Finds the Service to which an ExternalName Service refers. Names outside the cluster are not resolved: the proxy uses
 * the host network, where they could lead to an address that no pod can reach (CVE-2021-25740).
 */
import type { ServicePort } from "#kube/kinds/types/core-v1.d.ts";
import { sliceManager } from "../names.ts";
import { keyOf, Problem } from "./view.ts";
import type { Objects, View } from "./view.ts";

interface ExternalTarget {
  serviceKey: string;
  port: number | string;
  /** The matching port of the ExternalName Service, which need not list any. */
  listedPort: ServicePort | undefined;
}

export function followExternalName(
  view: View,
  alias: Objects["Service"],
  port: number | string,
  clusterDomain: string,
): ExternalTarget | Problem {
  const { externalName = "", ports = [] } = alias.spec ?? {};
  const reject = (reason: string): Problem =>
    new Problem("BackendNotFound", `the ExternalName of Service ${keyOf(alias)} ${reason}`);
  const [name, namespace, ...zone] = externalName.replace(/\.$/, "").split(".");
  if (!["svc", `svc.${clusterDomain}`].includes(zone.join(".")))
    return reject(
      `is not NAME.NAMESPACE.svc.${clusterDomain}: for a server outside the cluster, use a Service with an EndpointSlice`,
    );
  const serviceKey = `${namespace}/${name}`;
  // Such a request could loop, and would pass source ranges with the address of a node.
  if (
    view
      .slicesOf(serviceKey)
      .some(({ metadata }) => metadata.labels?.[sliceManager.label] === sliceManager.value)
  )
    return reject("leads back to the ingress proxy");
  const listedPort = ports.find((each) => each.port === port || each.name === port);
  const targetPort = typeof listedPort?.targetPort === "number" ? listedPort.targetPort : listedPort?.port;
  return { serviceKey, port: targetPort ?? port, listedPort };
}
