/** Defines what the migration observes on a cluster. Its state file stores the source's observations. */
import * as v from "valibot";

/** "IPv4" or "IPv6" for any node's address of that family, "loopback", or one address that both clusters hold. */
const place = v.string();
const permission = v.object({
  verb: v.string(),
  group: v.string(),
  resource: v.string(),
  namespace: v.optional(v.string()),
  name: v.optional(v.string()),
});
const probeSchema = v.variant("kind", [
  v.object({ kind: v.literal("port"), place, port: v.number() }),
  v.object({ kind: v.literal("route"), place, url: v.string() }),
  v.object({ kind: v.literal("certificate"), place, host: v.string() }),
  v.object({ kind: v.literal("name"), name: v.string() }),
  v.object({ kind: v.literal("permission"), namespace: v.string(), account: v.string(), permission }),
]);
export const observationSchema = v.object({ probe: probeSchema, result: v.string() });

export type Probe = v.InferOutput<typeof probeSchema>;
export type Observation = v.InferOutput<typeof observationSchema>;
