/**
 * `trivet token`: generates, lists and revokes pre-shared join tokens. The `token-file` and `worker-token-file`
 * settings register them.
 */
import { randomBytes } from "node:crypto";
import type { CommandContext } from "../shared/context.ts";
import { callManagement } from "#ops/admin-client/management-client.ts";
import { listSharedTokens } from "#ops/setup/membership.ts";
import { json, table } from "../shared/output.ts";

export function generateCommand(context: CommandContext): void {
  context.print(randomBytes(32).toString("hex"));
}

export async function listCommand(
  context: CommandContext,
  flags: { dataDir: string; format: string },
): Promise<void> {
  const tokens = await listSharedTokens(flags.dataDir);
  if (flags.format === "json") context.print(json({ tokens }));
  else if (tokens.length === 0) context.print("the cluster has no pre-shared token");
  else
    context.print(
      table(
        ["ROLE", "ID"],
        tokens.map(({ role, id }) => [role, id]),
      ),
    );
}

export async function revokeCommand(
  context: CommandContext,
  role: string,
  flags: { dataDir: string },
): Promise<void> {
  const token = (await listSharedTokens(flags.dataDir)).find((each) => each.role === role);
  if (token === undefined) return context.print(`the cluster has no ${role} token: nothing to do`);
  await callManagement(flags.dataDir, "POST", "shared-tokens", { revoke: [token.id] });
  context.print(`the ${role} token ${token.id} is revoked; nodes that have joined with it are not affected`);
}
