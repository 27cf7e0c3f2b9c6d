/** Keeps a lab's context in the ~/.kube/config of root, and of each user who has started the lab through sudo. */
import { lstatSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { errorMessage } from "#lib/base/errors.ts";
import { isSharedWithLab, readAs, readLimitBytes, removeAs, writeAs } from "#ops/admin-client/home-files.ts";
import type { Account } from "#ops/admin-client/home-files.ts";
import { labContextPrefix, withLabContext, withoutLabContexts } from "#ops/admin-client/lab-contexts.ts";
import { kubectlUsers } from "#ops/admin-client/user-kubeconfig.ts";
import { lockMachine } from "./locks.ts";
import { defaultLabName, labNameOf } from "./names.ts";
import { loadState, updateState } from "./state.ts";
import type { LabState } from "./state.ts";

type Warn = (message: string) => void;

/** Returns undefined for a lab without a name. */
export function contextOf(dir: string): string | undefined {
  const name = labNameOf(dir);
  return name === defaultLabName ? labContextPrefix : name && `${labContextPrefix}-${name}`;
}

/** Adds or refreshes the context from the given file. Returns its name, if the calling user now has it. */
export async function installContexts(
  dir: string,
  kubeconfig: string,
  warn: Warn,
): Promise<string | undefined> {
  const context = contextOf(dir);
  const callers = kubectlUsers().filter((account) => !isSharedWithLab(account));
  if (context === undefined || callers.length === 0) return undefined;
  await using _lock = await lockMachine();
  const lab = await loadState(dir);
  if (lab === undefined) return undefined;
  const owners = await updateState(lab, (latest) => {
    const others = (latest.kubeconfigOwners ?? []).filter(
      ({ home }) => !callers.some((each) => each.home === home),
    );
    return (latest.kubeconfigOwners = [...others, ...callers]);
  });
  let isInstalled = false;
  for (const account of owners)
    isInstalled = await editKubeconfig(account, warn, (text) =>
      withLabContext(text, context, readFileSync(kubeconfig, "utf8")),
    );
  return isInstalled ? context : undefined;
}

/** The caller must hold the machine's lock. */
export async function removeContexts(lab: LabState, warn: Warn): Promise<void> {
  for (const account of lab.kubeconfigOwners ?? [])
    await editKubeconfig(account, warn, (text) => withoutLabContexts(text, contextOf(lab.dir)));
}

/** Undefined stands for a missing file. Returns false, after a warning, if the file could not be edited. */
async function editKubeconfig(
  account: Account,
  warn: Warn,
  edit: (text: string | undefined) => Promise<string | undefined>,
): Promise<boolean> {
  const path = join(account.home, ".kube", "config");
  try {
    const text = await readAs(account, path);
    if (text === "" && lstatSync(path).size > 0) throw new Error("it is a link, or is not readable");
    if (Buffer.byteLength(text ?? "") >= readLimitBytes) throw new Error("it is too large");
    const edited = await edit(text);
    if (edited !== text)
      await (edited === undefined ? removeAs(account, path) : writeAs(account, path, edited));
    return true;
  } catch (error) {
    warn(`warning: failed to update the lab's context in ${path}: ${errorMessage(error)}`);
    return false;
  }
}
