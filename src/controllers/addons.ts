/** Which add-ons are enabled, for the controllers that belong to one. `addons/state.ts` writes it. */
import type { View } from "./controller.ts";
import { configMaps } from "./kubernetes.ts";

export function isAddonEnabled(view: View, name: string): boolean {
  return view.get(configMaps, "kube-system", "trivet-addons")?.data?.[name] === "enabled";
}
