/** The command `e2e/guests/guests`, which controls a cluster of guests by hand. */
import { spawnSync } from "node:child_process";
import { Command, Option } from "commander";
import { errorMessage } from "#lib/base/errors.ts";
import { GuestCluster } from "./cluster.ts";
import { heal, inNetwork, partition } from "./network.ts";

const cluster = new GuestCluster();
const program = new Command("guests")
  .description("Runs Trivet nodes n1, n2, ... under user-mode Linux. Needs root. GUESTS is n1, n1,n2 or all.")
  .enablePositionalOptions();
const command = (usage: string, description: string) => program.command(usage).description(description);
const select = (names: string) =>
  names === "all" ? cluster.guests : names.split(",").map((name) => cluster.guest(name));

command("up", "replace the guests with a new cluster")
  .addOption(new Option("--count <n>", "number of guests").choices("123456789".split("")).default("3"))
  .option("--witness", "make the last guest a witness")
  .option("--bare", "boot the guests without forming a cluster")
  .action(async ({ count, witness, bare }: { count: string; witness?: true; bare?: true }) => {
    if (witness && count === "1") throw new Error("--witness needs more than one guest");
    await cluster.create(Number(count));
    if (!bare) await cluster.form({ hasWitness: witness === true });
  });
command("stop", "cut the power of all guests, and keep their disks").action(() => cluster.stop());
command("start", "boot all guests with this checkout's source").action(() => cluster.start());
command("save <name>", "stop, and copy the disks").action((name: string) => cluster.save(name));
command("restore <name>", "start from saved disks").action((name: string) => cluster.restore(name));
command("push [checkout]", "restart Trivet with a checkout's source (default: this one)").action(
  (checkout?: string) => cluster.push(checkout),
);
command("wait", "wait until all nodes are ready").action(() => cluster.waitUntilReady());
command("run <guests> <command...>", "run bash commands as root")
  .passThroughOptions()
  .action(async (names: string, words: string[]) => {
    const runs = select(names).map((guest) => ({ guest, outcome: guest.run(words.join(" ")) }));
    for (const { guest, outcome } of runs) {
      const { code, stdout, stderr } = await outcome;
      process.stdout.write(runs.length > 1 ? `== ${guest.name}\n${stdout}` : stdout);
      process.stderr.write(stderr);
      process.exitCode ||= code;
    }
  });
command("kubectl <args...>", "run the host's kubectl")
  .passThroughOptions()
  .allowUnknownOption()
  .action(async (args: string[]) => attach(await cluster.kubectlCommand(args)));
command("client <argv...>", "run a program of the host in the guests' network")
  .passThroughOptions()
  .action((argv: string[]) => attach(inNetwork(...argv)));
for (const [name, description, method] of [
  ["cut", "cut the power", "cutPower"],
  ["on", "power on", "powerOn"],
  ["fill", "fill the disk", "fillDisk"],
  ["free", "undo fill", "freeDisk"],
] as const)
  command(`${name} <guests>`, description).action(async (names: string) => {
    await Promise.all(select(names).map((guest) => guest[method]()));
  });
command("partition <guest> [peer]", "cut a guest off from one peer, or from all").action(
  (name: string, peer?: string) => partition(cluster.guest(name).name, peer && cluster.guest(peer).name),
);
command("heal", "end all partitions").action(heal);
command("diagnose", "collect logs and objects").action(async () =>
  console.log(await cluster.collectDiagnostics()),
);

await program.parseAsync().catch((error: unknown) => program.error(`guests: ${errorMessage(error)}`));

function attach(commandLine: [string, string[]]): void {
  process.exitCode = spawnSync(...commandLine, { stdio: "inherit" }).status ?? 1;
}
