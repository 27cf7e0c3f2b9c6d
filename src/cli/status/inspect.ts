/** Implements `trivet certs` and `trivet inspect`. */
import { kubeconfigPath } from "#lib/host/paths.ts";
import { renewDays } from "#cluster/pki/certificates.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { authorityWarnings, listCertificates, renewCertificates } from "#ops/inspect/certificates.ts";
import type { CertificateInfo } from "#ops/inspect/certificates.ts";
import { clockProblem } from "#ops/service/host-problems.ts";
import { requireRoot } from "#ops/service/preflight.ts";
import type { CommandContext } from "../shared/context.ts";
import { json, table } from "../shared/output.ts";

export async function certsCommand(
  context: CommandContext,
  flags: { dataDir: string; renew?: boolean; format: "pretty" | "json" },
): Promise<void> {
  requireRoot("certs");
  requireNode(flags.dataDir);
  if (flags.renew === true) {
    const renewed = await renewCertificates(flags.dataDir);
    const details =
      renewed &&
      `: ${renewed.join(", ")}; update the copies of ${kubeconfigPath(flags.dataDir)} on other machines`;
    context.progress.line(`  renewed and in use${details ?? ""}`);
  }
  const certificates = listCertificates(flags.dataDir, Date.now());
  const problem = clockProblem(flags.dataDir);
  for (const warning of problem === undefined ? authorityWarnings(flags.dataDir, Date.now()) : [problem])
    context.progress.line(`warning: ${warning}`);
  context.print(flags.format === "json" ? json(certificates) : certificateTable(certificates));
}

export function certificateTable(certificates: readonly CertificateInfo[]): string {
  return table(
    ["FILE", "SUBJECT", "EXPIRES", "DAYS LEFT", "RENEWAL"],
    certificates.map((each) => [
      each.file,
      each.subject,
      each.ends,
      String(each.daysLeft),
      each.isAuthority ? "trivet rotate-keys" : `${renewDays} days before expiry`,
    ]),
  );
}

export async function inspectCommand(
  context: CommandContext,
  flags: { dataDir: string; output?: string },
): Promise<void> {
  requireRoot("inspect");
  const { writeSupportBundle } = await import("#ops/inspect/support-bundle.ts");
  const { path, sizeBytes } = await writeSupportBundle(context, flags.dataDir, flags.output);
  context.print(
    `${path} (${Math.ceil(sizeBytes / 1024)} KiB)\n` +
      "The bundle contains logs, names and addresses from your cluster, but no keys or Secrets. Review it before sharing it.",
  );
}
