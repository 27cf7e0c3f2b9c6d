/**
 * Implements `trivet registry move`, which makes this node the image registry's primary, the node that accepts pushes.
 * The node first becomes the standby (the read-only replica), catches up, and then swaps roles. An interrupted move
 * resumes when it is run again.
 */
import * as v from "valibot";
import type { RegistryController } from "./controller.ts";
import { hasCurrentCopy, promote } from "./placement.ts";

const maxAttempts = 10;

/** From an unreachable primary, only a current standby takes over, unless `isForced` accepts the loss of pushes. */
export async function moveToThisNode(
  controller: RegistryController,
  self: string,
  isForced: boolean,
): Promise<void> {
  const { records } = controller;
  if (records.placement().primary === self) return;
  if (await isPrimaryReachable(controller)) await switchOver(controller, self);
  else
    await records.updatePlacement((current) => {
      const { primary, standby = "a control-plane node" } = current;
      if (primary === self) return current;
      if (isForced || (standby === self && hasCurrentCopy(current))) return promote(current, self);
      const advice = hasCurrentCopy(current)
        ? `run "trivet registry move" on ${standby}, which has all images`
        : `no other node has all images; to continue without the missing ones, run "trivet registry move --force" on ${standby}`;
      throw new Error(`the registry on ${primary} is unreachable: ${advice}`);
    });
  await reconcileOrThrow(controller);
}

async function isPrimaryReachable(controller: RegistryController): Promise<boolean> {
  try {
    await controller.primary(AbortSignal.timeout(15_000)).operation("version", v.string());
    return true;
  } catch {
    return false;
  }
}

async function switchOver(controller: RegistryController, self: string): Promise<void> {
  const { records } = controller;
  await records.updatePlacement((current) => {
    const { standbyState: _state, ...rest } = current;
    return [current.primary, current.standby].includes(self) ? current : { ...rest, standby: self };
  });
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    await reconcileOrThrow(controller);
    if (records.placement().primary === self) return;
    const version = await controller.standby?.catchUp();
    if (version === undefined) throw new Error("the registry is being moved to another node");
    if (await controller.primary().operation("hand-over", v.boolean(), { to: self, version }))
      return records.refresh();
  }
  throw new Error(
    "failed to move the registry: images are pushed faster than they are copied; try again when there are fewer pushes",
  );
}

async function reconcileOrThrow(controller: RegistryController): Promise<void> {
  const failure = await controller.reconcileNow();
  if (failure) throw failure;
}
