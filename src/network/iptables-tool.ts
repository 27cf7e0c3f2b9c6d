/** Reads and changes a table of iptables. A host can have each table twice: in nftables, and in the legacy backend. */
import { isNotInstalled } from "./command.ts";
import type { RunCommand } from "./command.ts";
import { legacyTables } from "./kernel/legacy-tables.ts";
import { listTables } from "./kernel/nftables.ts";

export interface IptablesTable {
  tool: "iptables-nft" | "iptables-legacy" | "ip6tables";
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
  for (const tool of tools) tables.push(...(await readTable(run, tool, name)));
  return tables;
}

/** Errors for a table of that name which was written with nft, and for one that the kernel lacks. */
const notItsTable = /incompatible|Parsing nftables rule failed|can't initialize/;

/** None where the tool or its table is not there. */
export async function readTable(
  run: RunCommand,
  tool: IptablesTable["tool"],
  name: "filter" | "nat",
): Promise<IptablesTable[]> {
  const listing = await run(tool, [...awaitLock, "-t", name, "-S"]).catch((error: unknown) => {
    if (isNotInstalled(error) || notItsTable.test(String(error))) return "";
    throw error;
  });
  const change = async (lines: readonly string[]) => {
    if (lines.length > 0)
      await run(`${tool}-restore`, [...awaitLock, "--noflush"], `*${name}\n${lines.join("\n")}\nCOMMIT\n`);
  };
  return /^-P /m.test(listing) ? [{ tool, listing, change }] : [];
}
