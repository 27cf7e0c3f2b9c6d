/** Ports of a Service that get into each other's way. */
import type { ServiceSpec } from "kubernetes-types/core/v1.d.ts";
import { type FieldError, duplicate, forbidden, invalid } from "../field-error.ts";
import { goPrinted } from "../go/go-print.ts";

/** Two ports of a new Service that ask for one node port. The protocols of one port may share it. */
export function clashingPortErrors({ type, ports = [] }: ServiceSpec): FieldError[] {
  if (type !== "NodePort" && type !== "LoadBalancer") return [];
  const index = ports.findIndex(({ port, nodePort }, at) =>
    ports.slice(0, at).some((each) => nodePort && each.nodePort === nodePort && each.port !== port),
  );
  return index === -1
    ? []
    : [
        invalid(
          `spec.ports[${index}].nodePort`,
          ports[index]?.nodePort,
          "provided port is already allocated",
        ),
      ];
}

/** Node ports where none belong, and ports and node ports given twice. */
export function sharedPortErrors({ type, ports = [] }: ServiceSpec): FieldError[] {
  const path = (index: number): string => `spec.ports[${index}]`;
  const misplaced = ports.flatMap(({ nodePort }, index) =>
    type === "ClusterIP" && nodePort
      ? [forbidden(`${path(index)}.nodePort`, "may not be used when `type` is 'ClusterIP'")]
      : [],
  );
  const isRepeated = (index: number, field: "nodePort" | "port"): boolean =>
    ports
      .slice(0, index)
      .some((each) => each.protocol === ports[index]?.protocol && each[field] === ports[index]?.[field]);
  const nodePorts = ports.flatMap(({ nodePort }, index) =>
    nodePort && isRepeated(index, "nodePort") ? [duplicate(`${path(index)}.nodePort`, nodePort)] : [],
  );
  const numbers = ports.flatMap(({ protocol = "", port }, index) =>
    isRepeated(index, "port") ? [duplicate(path(index), goPrinted("ServicePort", { protocol, port }))] : [],
  );
  return [...misplaced, ...nodePorts, ...numbers];
}
