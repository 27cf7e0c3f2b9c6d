/** `trivet users`: adds, lists and revokes users. */
import { namespaceToConfine, rootAccessOf } from "#cluster/users/confinement.ts";
import { hasExpired } from "#cluster/users/records.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import { privilegedPods } from "#ops/admin-client/privileged-pods.ts";
import { addUser, listUsers, revokeUser } from "#ops/admin-client/users.ts";
import { requireConfirmation } from "../shared/confirm.ts";
import type { CommandContext } from "../shared/context.ts";
import { json, printable, table } from "../shared/output.ts";

interface Flags {
  dataDir: string;
  format?: string;
}

export async function addCommand(
  context: CommandContext,
  name: string,
  {
    dataDir,
    format,
    role,
    namespace,
    expires,
    yes,
  }: Flags & { role: string; namespace?: string; expires?: number; yes?: boolean },
): Promise<void> {
  const rootAccess = rootAccessOf({ role, namespace });
  if (rootAccess !== undefined && !yes)
    await requireConfirmation(`${rootAccess}. Continue?`, `${rootAccess}: confirm with "--yes"`);
  const confined = namespaceToConfine({ role, namespace });
  const privileged = confined ? await withAdminClient(dataDir, (api) => privilegedPods(api, confined)) : [];
  const allowsRoot = rootAccess !== undefined;
  const added = await addUser(dataDir, name, { role, namespace, ttlSeconds: expires, allowsRoot });
  context.print(format === "json" ? json(added) : added.kubeconfig.trimEnd());
  const scope = namespace === undefined ? "all namespaces" : `the namespace ${namespace}`;
  const until = wholeSeconds(added.user.expiresAt ?? "revoked");
  context.progress.line(`user ${name} has the role ${role} in ${scope} until ${until}`);
  if (added.podSecurity === "privileged")
    context.progress.line(`warning: ${scope} allows privileged pods, so the user can become root on a node`);
  else if (added.podSecurity !== undefined) {
    context.progress.line(`${scope} enforces the Pod Security level ${added.podSecurity}`);
    if (privileged.length > 0)
      context.progress.line(
        `warning: the pods ${privileged.join(", ")} exceed that level, so they cannot be recreated, and the user can use their privileges while they run`,
      );
  }
  context.progress.line("keep the kubeconfig secret; it cannot be printed again");
  warnOfBindings(context, name, added.otherBindings);
}

export async function listCommand(context: CommandContext, flags: Flags): Promise<void> {
  const users = await listUsers(flags.dataDir);
  if (flags.format === "json") return context.print(json({ users }));
  if (users.length === 0) return context.print('the cluster has no users: see "trivet users add --help"');
  const rows = users.map((user) => [
    user.name,
    user.role,
    user.namespace ?? "(all)",
    wholeSeconds(user.createdAt),
    hasExpired(user, Date.now()) ? "expired" : wholeSeconds(user.expiresAt ?? "never"),
  ]);
  context.print(table(["NAME", "ROLE", "NAMESPACE", "CREATED", "EXPIRES"], rows));
}

export async function revokeCommand(context: CommandContext, name: string, flags: Flags): Promise<void> {
  const { existed, otherBindings } = await revokeUser(flags.dataDir, name);
  context.print(
    existed
      ? `user ${name} is revoked; Secrets that they read, and tokens, bindings and pods that they created, are not affected`
      : `the cluster has no user ${name}: nothing to revoke`,
  );
  warnOfBindings(context, name, otherBindings);
}

function warnOfBindings({ progress }: CommandContext, name: string, bindings: readonly string[]): void {
  for (const binding of bindings)
    progress.line(printable([`warning: ${binding} grants a role to any user named ${name}`]));
}

function wholeSeconds(timestamp: string): string {
  return timestamp.replace(/\.\d+Z$/, "Z");
}
