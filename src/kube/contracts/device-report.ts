/** Defines a kubelet's response to `GET /devices`, which lists the devices of its node. */
import * as v from "valibot";

const deviceSchema = v.object({
  /** The device's path on the host, or its ID if it is not connected. */
  path: v.string(),
  description: v.exactOptional(v.string()),
  usb: v.exactOptional(
    v.object({
      vendor: v.string(),
      product: v.string(),
      serial: v.exactOptional(v.string()),
      subsystem: v.string(),
      interface: v.exactOptional(v.number()),
      index: v.exactOptional(v.number()),
    }),
  ),
  /** The name of the HostDevice that offers the device. */
  declaration: v.exactOptional(v.string()),
  /** The pods that hold the device, as NAMESPACE/NAME. */
  pods: v.array(v.string()),
  /** The reason why no pod can use the device. */
  problem: v.exactOptional(v.string()),
});
export type ReportedDevice = v.InferOutput<typeof deviceSchema>;

export const deviceReportSchema = v.object({ devices: v.array(deviceSchema) });
export type DeviceReport = v.InferOutput<typeof deviceReportSchema>;
