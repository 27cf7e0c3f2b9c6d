/** The CustomResourceDefinition of HostDevice. */
import { crdOf, object, stringField } from "#kube/kinds/apiextensions/own-crds.ts";
import { hostDevicePrefix, hostDevices } from "#kube/kinds/node/host-device.ts";
import type { KubeObject } from "#kube/kinds/object.ts";

export function hostDeviceCrd(): KubeObject {
  const spec = {
    ...object("Selects devices by either usb or paths.", specFields()),
    "x-kubernetes-validations": [
      { rule: "has(self.usb) != has(self.paths)", message: "must have either usb or paths" },
    ],
  };
  // The name becomes part of a resource name.
  const metadata = { type: "object", properties: { name: { type: "string", maxLength: 63 } } };
  return crdOf(hostDevices, {
    shortNames: [],
    schema: object(
      `Offers devices of the nodes to pods, as the resource ${hostDevicePrefix}NAME.`,
      { metadata, spec },
      ["spec"],
    ),
    columns: [
      ["Vendor", ".spec.usb.vendor"],
      ["Product", ".spec.usb.product"],
      ["Serial", ".spec.usb.serial"],
      ["Paths", ".spec.paths"],
    ],
  });
}

function specFields(): object {
  const id = (description: string): object => ({ ...stringField(description), pattern: "^[0-9a-f]{4}$" });
  const usb = {
    vendor: id("The vendor ID, as four hexadecimal digits in lower case."),
    product: id("The product ID, as four hexadecimal digits in lower case."),
    serial: { ...stringField("The serial number. By default, any."), minLength: 1 },
    subsystem: stringField(
      "The kind of node: tty (the default), usb, video4linux, hidraw, block or another.",
    ),
    interface: integer("The number of the USB interface. By default, any.", 0),
    index: integer("The number of the port, video node or partition in its interface. By default, any.", 0),
  };
  return {
    usb: object("Selects USB devices.", usb, ["vendor", "product"]),
    paths: list(
      "Selects the devices at these paths, in which *, ? and [...] match as in a shell.",
      pathInDev("*?\\[\\]!"),
    ),
    nodes: list("The names of the nodes whose devices are selected. By default, all.", { type: "string" }),
    containerPath: {
      description:
        "The device's path in a container. By default, /dev/NAME for usb, or the path on the host.",
      ...pathInDev(""),
    },
    maxPods: integer("How many pods may use one device at the same time. By default, 1.", 1),
  };
}

/** No component may start with a dot, which excludes "..". */
function pathInDev(wildcards: string): object {
  const characters = `\\w${wildcards}:@+,=-`;
  return { type: "string", maxLength: 240, pattern: `^/dev(/[${characters}][.${characters}]*)+$` };
}

function list(description: string, items: object): object {
  return { description, type: "array", items, minItems: 1, maxItems: 256 };
}

function integer(description: string, minimum: number): object {
  return { description, type: "integer", minimum, maximum: 255 };
}
