/** Reads and changes a table of iptables. A host can have each table twice: in nftables, and in the legacy backend. */
import { isNotInstalled } from "./command.ts";
import type { RunCommand } from "./command.ts";
import { legacyTables } from "./kernel/legacy-tables.ts";
import { listTables } from "./kernel/nftables.ts";

export interface IptablesTable {
  tool: "iptables-nft" | "iptables-legacy";
  /** What `iptables -S` prints. */
  listing: string;
  /** In one transaction. */
  change(lines: readonly string[]): Promise<void>;
}

const awaitLock = ["--wait", "10"];

/** From the backends that have it; no process is started for the others. */
export async function readIptables(run: RunCommand, name: "filter" | "nat"): Promise<IptablesTable[]> {
  const tools: IptablesTable["tool"][] = [];
  if (listTables().some(({ table }) => table === `ip ${name}`)) tools.push("iptables-nft");
  if (legacyTables().includes(name)) tools.push("iptables-legacy");
  const tables: IptablesTable[] = [];
  for (const tool of tools) {
    const listing = await run(tool, [...awaitLock, "-t", name, "-S"]).catch((error: unknown) => {
      // A table of that name which was written with nft.
      if (isNotInstalled(error) || /incompatible|Parsing nftables rule failed/.test(String(error))) return "";
      throw error;
    });
    if (!/^-P /m.test(listing)) continue;
    const change = async (lines: readonly string[]) => {
      if (lines.length > 0)
        await run(`${tool}-restore`, [...awaitLock, "--noflush"], `*${name}\n${lines.join("\n")}\nCOMMIT\n`);
    };
    tables.push({ tool, listing, change });
  }
  return tables;
}
