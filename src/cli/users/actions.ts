/** `trivet users`: adds, lists and revokes users. */
import { hasExpired } from "#cluster/users/records.ts";
import { addUser, listUsers, revokeUser } from "#ops/admin-client/users.ts";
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
  }: Flags & { role: string; namespace?: string; expires?: number },
): Promise<void> {
  const added = await addUser(dataDir, name, { role, namespace, ttlSeconds: expires });
  context.print(format === "json" ? json(added) : added.kubeconfig.trimEnd());
  const scope = namespace === undefined ? "all namespaces" : `the namespace ${namespace}`;
  const until = wholeSeconds(added.user.expiresAt ?? "revoked");
  context.progress.line(`user ${name} has the role ${role} in ${scope} until ${until}`);
  context.progress.line("keep the kubeconfig secret; it cannot be printed again");
  warnOfBindings(context, name, added.otherBindings);
}

export async function listCommand(context: CommandContext, flags: Flags): Promise<void> {
  const users = await listUsers(flags.dataDir);
  if (flags.format === "json") return context.print(json({ users }));
  if (users.length === 0) return context.print('the cluster has no users: see "trivet users add --help"');
  const rows = users.map((user) =>
    [
      user.name,
      user.role,
      user.namespace ?? "(all)",
      wholeSeconds(user.createdAt),
      hasExpired(user, Date.now()) ? "expired" : wholeSeconds(user.expiresAt ?? "never"),
    ].map((cell) => printable([cell])),
  );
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
