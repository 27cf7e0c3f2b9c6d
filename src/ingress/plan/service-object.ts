/** The add-on's Service. Its type is left to the user. */
import { httpPort, httpsPort, ownObject } from "../names.ts";

const names = new Map([
  [httpPort, "http"],
  [httpsPort, "https"],
]);

export function serviceWith(ports: readonly number[]) {
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: ownObject,
    spec: {
      ipFamilyPolicy: "PreferDualStack",
      ports: ports.map((port) => ({ name: names.get(port) ?? `port-${port}`, protocol: "TCP", port })),
    },
  };
}
