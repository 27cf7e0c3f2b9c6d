/** Declares the `trivet lab` subcommands. Their implementations are loaded on demand. */
import { dirname } from "node:path";
import type { Command } from "commander";
import { loadArguments } from "../images/commands.ts";
import type { CommandContext } from "../shared/context.ts";
import { durationOption, durationParser, formatOption, newClusterOption, timeout } from "../shared/flags.ts";
import { addNameOption, openLab, requireLabRoot, selectedLabDir } from "./selection.ts";

const drillRange = { min: 1, max: 3600 };

export function addLabCommands(program: Command, context: CommandContext): void {
  const lab = program
    .command("lab")
    .description("run multi-node test clusters on this host and inject faults");
  addLifecycleCommands(lab, context);
  addPortCommands(lab, context);
  addPauseCommands(lab, context);
  addSnapshotCommands(lab, context);
  addFaultCommands(lab, context);
  addWorkloadCommands(lab, context);
  for (const command of lab.commands) if (command.name() !== "list") addNameOption(command);
}

function addLifecycleCommands(lab: Command, context: CommandContext): void {
  lab
    .command("up")
    .description("create a multi-node test cluster")
    .argument("[serve-args...]", "`trivet serve` options for the first node, such as -- --etcd-api")
    .option("--nodes <count>", "number of control-plane nodes", (text) => parseCount(text, "--nodes", 1), 3)
    .option("--workers <count>", "number of workers", (text) => parseCount(text, "--workers", 0), 0)
    .option("--witnesses <count>", "number of witnesses", (text) => parseCount(text, "--witnesses", 0), 0)
    .addOption(timeout("how long to wait for each node"))
    .addOption(newClusterOption("pod-failover"))
    .addOption(
      durationOption("--delay", 'network latency between nodes; any value, even 0ms, enables "lab delay"', {
        unit: "ms",
      }),
    )
    .option(
      "--disk-size <MiB>",
      'give each node a disk of this size; enables "lab disk-full", and makes "lab kill --power" lose unflushed data',
      parseDiskSize,
    )
    .option("--ip-families <families>", "IP families: ipv4, ipv6, or both with the primary first")
    .option("--clock-skew", 'give each node an adjustable clock; enables "lab clock"')
    .option("--internet", "let nodes and pods pull images and reach the network through this host")
    .option(
      "--publish <[local:]port>",
      "publish a TCP port of the nodes on 127.0.0.1; can be repeated",
      (text, earlier: string[] | undefined) => [...(earlier ?? []), text],
    )
    .option("--format <format>", "output format: pretty or json", "pretty")
    .action(async (serveOptions, flags) => {
      requireLabRoot();
      await (await import("./cluster.ts")).labUpCommand(context, serveOptions, flags);
    });
  lab
    .command("list")
    .description("list the labs on this host")
    .addOption(formatOption(["pretty", "json"]))
    .action(async (flags) => {
      requireLabRoot();
      await (await import("./list.ts")).labListCommand(context, flags.format);
    });
  lab
    .command("add-node")
    .description("create another node and join it to the lab's cluster")
    .option("--worker", "add a worker instead of a control-plane node")
    .option("--witness", "add a witness instead of a control-plane node")
    .addOption(timeout("how long to wait for the node"))
    .action(async (flags) =>
      (await import("./cluster.ts")).labAddNodeCommand(context, await openLab(flags), flags),
    );
  lab
    .command("status")
    .description("show the state of the lab's nodes")
    .option("--format <format>", "output format: pretty or json", "pretty")
    .action(async (flags) => {
      const nodes = (await openLab(flags)).status();
      const { formatStatus } = await import("./cluster.ts");
      context.print(flags.format === "json" ? JSON.stringify({ nodes }) : formatStatus(nodes));
    });
  lab
    .command("down")
    .description("remove the lab with all its data and snapshots")
    .action(async (flags) => {
      requireLabRoot();
      await (await import("./cluster.ts")).labDownCommand(context, await selectedLabDir(flags));
    });
}

function addPortCommands(lab: Command, context: CommandContext): void {
  lab
    .command("publish")
    .description("publish TCP ports of the nodes on 127.0.0.1")
    .argument("<ports...>", "PORT or LOCAL:PORT, where PORT is a NodePort, a hostPort or an ingress port")
    .action(async (ports, flags) =>
      (await import("./ports.ts")).publishCommand(context, await openLab(flags), ports),
    );
  lab
    .command("unpublish")
    .description("stop publishing ports")
    .argument("<ports...>", "the local ports")
    .action(async (ports, flags) =>
      (await import("./ports.ts")).unpublishCommand(context, await openLab(flags), ports),
    );
}

function addPauseCommands(lab: Command, context: CommandContext): void {
  lab
    .command("pause [node]")
    .description("pause the whole lab so that it uses no CPU, or suspend a node's processes (SIGSTOP)")
    .option("--machine", "also drop the node's network traffic, like a paused VM")
    .action(async (node, flags) => {
      const selected = await openLab(flags);
      if (node !== undefined) return selected.pause(node, { machine: flags.machine === true });
      if (flags.machine) throw new Error("--machine needs the name of a node");
      await (await import("./snapshots.ts")).labPauseCommand(context, selected);
    });
  lab
    .command("resume [node]")
    .description("resume the paused lab, or a paused node")
    .addOption(timeout("how long to wait for the nodes of the whole lab"))
    .action(async (node, flags) => {
      const selected = await openLab(flags);
      if (node !== undefined) return selected.resume(node);
      await (await import("./snapshots.ts")).labResumeCommand(context, selected, flags);
    });
}

function addSnapshotCommands(lab: Command, context: CommandContext): void {
  const actions = () => import("./snapshots.ts");
  lab
    .command("snapshot <snapshot>")
    .description("save the whole lab with its volumes and images")
    .addOption(timeout("how long to wait for the nodes afterwards"))
    .action(async (name, flags) =>
      (await actions()).snapshotCommand(context, await openLab(flags), name, flags),
    );
  lab
    .command("snapshots")
    .description("list the lab's snapshots")
    .addOption(formatOption(["pretty", "json"]))
    .action(async (flags) =>
      (await actions()).listSnapshotsCommand(context, await openLab(flags), flags.format),
    );
  lab
    .command("restore <snapshot>")
    .description("return the lab to a snapshot, and discard its current state")
    .addOption(timeout("how long to wait for the nodes and their pods"))
    .action(async (name, flags) =>
      (await actions()).restoreCommand(context, await openLab(flags), name, flags),
    );
  lab
    .command("delete-snapshot <snapshot>")
    .description("delete a snapshot")
    .action(async (name, flags) =>
      (await actions()).deleteSnapshotCommand(context, await openLab(flags), name),
    );
}

function addFaultCommands(lab: Command, context: CommandContext): void {
  lab
    .command("kill <node>")
    .description("kill all processes of a node (SIGKILL)")
    .option(
      "--power",
      'simulate power loss: peers get no response, and with "lab up --disk-size" unflushed data is lost',
    )
    .option("--keep-pods", "leave the node's containers running")
    .action(async (node, flags) => {
      await (
        await openLab(flags)
      ).kill(node, { power: flags.power === true, keepPods: flags.keepPods === true });
    });
  lab
    .command("start [node]")
    .description("start a node that was killed or stopped, or the whole lab, such as after a reboot")
    .addOption(timeout("how long to wait for the nodes of the whole lab"))
    .action(async (node, flags) =>
      (await import("./cluster.ts")).labStartCommand(context, await openLab(flags), node, flags.timeout),
    );
  lab
    .command("stop [node]")
    .description(
      "stop a node gracefully but not its containers, or power off the whole lab and keep its data",
    )
    .action(async (node, flags) =>
      (await import("./cluster.ts")).labStopCommand(context, await openLab(flags), node),
    );
  lab
    .command("partition <node>")
    .description("isolate a node from the other nodes")
    .option("--one-way", "drop only the packets that the node sends")
    .option("--from <nodes>", "isolate the node only from these nodes (comma-separated)")
    .action(async (node, flags) => {
      const from = typeof flags.from === "string" ? { from: flags.from.split(",") } : {};
      await (await openLab(flags)).partition(node, { oneWay: flags.oneWay === true, ...from });
    });
  lab
    .command("loss <node> <percent>")
    .description("randomly drop a percentage of the packets that a node sends")
    .action(async (node, percent, flags) =>
      (await openLab(flags)).setPacketLoss(node, parseNumber(percent, "the loss")),
    );
  lab
    .command("delay <node>")
    .argument(
      "<duration>",
      "the delay; a bare number is milliseconds",
      durationParser("the delay", { unit: "ms" }),
    )
    .description('delay the packets that a node sends (needs "lab up --delay")')
    .addOption(
      durationOption("--jitter", "maximum additional random delay, which reorders packets", {
        unit: "ms",
        preset: 0,
      }),
    )
    .option("--duplicate <percent>", "percentage of packets to duplicate", "0")
    .action(async (node, ms, flags) => {
      await (
        await openLab(flags)
      ).delay(node, ms, {
        jitterMs: flags.jitter,
        duplicatePercent: parseNumber(flags.duplicate, "--duplicate"),
      });
    });
  lab
    .command("heal <node>")
    .description("remove a node's partitions, packet loss and delays")
    .action(async (node, flags) => (await openLab(flags)).heal(node));
  lab
    .command("disk-full <node>")
    .description('fill a node\'s disk (needs "lab up --disk-size")')
    .action(async (node, flags) => (await openLab(flags)).fillDisk(node));
  lab
    .command("disk-free <node>")
    .description('free the space used by "lab disk-full"')
    .action(async (node, flags) => (await openLab(flags)).freeDisk(node));
  lab
    .command("clock <node>")
    .argument(
      "<duration>",
      "the offset, which may be negative; a bare number is seconds",
      durationParser("the offset", { min: -Infinity }),
    )
    .description("offset a node's clock from the host's (needs \"lab up --clock-skew\")")
    .allowUnknownOption() // -30s is an offset, not a flag.
    .action(async (node, seconds, flags) => (await openLab(flags)).setClock(node, seconds * 1000));
}

function addWorkloadCommands(lab: Command, context: CommandContext): void {
  lab
    .command("exec <node> [command...]")
    .description("run a command on a node")
    .passThroughOptions()
    .action(async (node, command: string[], flags) => {
      // After a positional argument, Commander passes the "--" separator through as well.
      const argv = command[0] === "--" ? command.slice(1) : command;
      if (command[0]?.startsWith("--name"))
        throw new Error(`--name must come before the node: lab exec --name LAB ${node}`);
      // Makes "trivet" available on the node when it is not installed, as in a fresh clone.
      process.env["PATH"] += `:${dirname(context.launcher)}`;
      process.exitCode = await (await openLab(flags)).exec(node, argv);
    });
  loadArguments(lab.command("load"))
    .description("load an image from Docker, Podman or Buildah into all nodes")
    .action(async (name, flags) =>
      (await import("../images/load.ts")).loadIntoLab(context, await openLab(flags), name, flags),
    );
  lab
    .command("drill [node]")
    .description("power off a node (default: the leader) and measure the outage of each Service")
    .option("--samples", "first deploy three sample applications, with single-replica pods on that node")
    .addOption(
      durationOption("--timeout", "how long to wait for a Service to recover", {
        ...drillRange,
        preset: 60,
      }),
    )
    .addOption(
      durationOption("--watch", "leave the node off at least this long, to see late failures", {
        ...drillRange,
        preset: 15,
      }),
    )
    .addOption(formatOption(["pretty", "json"]))
    .action(async (node, flags) => {
      const options = {
        node,
        samples: flags.samples === true,
        timeoutMs: flags.timeout * 1000,
        watchMs: flags.watch * 1000,
        format: flags.format,
      };
      const { labDrill } = await import("./drill.ts");
      process.exitCode = await labDrill(await openLab(flags), options, context);
    });
  lab
    .command("hollow")
    .description("simulate hollow nodes, without real containers, until Ctrl-C")
    .option("--nodes <count>", "number of hollow nodes", "100")
    .option(
      "--kubeconfig <file>",
      "cluster to use (default: a named lab, $KUBECONFIG, the default lab, or this host's node)",
    )
    .addOption(durationOption("--start", "approximate pod startup time", { unit: "ms", preset: 1500 }))
    .addOption(durationOption("--stop", "approximate pod termination time", { unit: "ms", preset: 500 }))
    .option("--keep", "keep the Node objects on exit")
    .action(async (flags) => {
      const { labHollow } = await import("./hollow.ts");
      const kubeconfig = typeof flags.kubeconfig === "string" ? { kubeconfig: flags.kubeconfig } : {};
      const options = {
        nodes: parseCount(flags.nodes, "--nodes", 1, 10_000),
        startMs: flags.start,
        stopMs: flags.stop,
        keep: flags.keep === true,
        labDir: await selectedLabDir(flags),
        ...kubeconfig,
      };
      await labHollow(options, context);
    });
}

function parseCount(text: string, flag: string, min: number, max = 32): number {
  const value = Number(text);
  if (!Number.isInteger(value) || value < min || value > max)
    throw new Error(`${flag} takes a number from ${min} to ${max}, not "${text}"`);
  return value;
}

function parseNumber(text: unknown, name: string): number {
  const value = Number(text);
  if (text === "" || !Number.isFinite(value))
    throw new Error(`${name} must be a number, not "${String(text)}"`);
  return value;
}

function parseDiskSize(text: unknown): number {
  const value = parseNumber(text, "--disk-size");
  // This is about the space needed by containerd with its images and by the first Raft log segments.
  if (value < 256) throw new Error(`--disk-size is at least 256 (MiB), not ${value}`);
  return Math.floor(value);
}
