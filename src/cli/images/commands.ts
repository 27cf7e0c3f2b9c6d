/** Declares the `trivet images` subcommands. */
import { Option } from "commander";
import type { Command } from "commander";
import type { CommandContext } from "../shared/context.ts";
import { dataDir, formatOption, timeout } from "../shared/flags.ts";

export function addImageCommands(program: Command, context: CommandContext): void {
  const images = program
    .command("images")
    .description("import and share container images without a registry");
  const command = (usage: string, description: string) =>
    dataDir(images.command(usage).description(description));
  const actions = async () => (await import("./actions.ts")).imageCommands(context);
  loadArguments(
    command("load", "load an image from Docker, Podman or Buildah, and share it with all nodes"),
  ).action(async (name, flags) => (await import("./load.ts")).loadIntoNode(context, name, flags));
  addImportCommand(images, context);
  command("export", "write images to an OCI archive")
    .argument("<file>", 'the archive; "-" is standard output')
    .argument("[names...]", "the images (default: all tagged images of this node, except Trivet's own)")
    .action(async (file, names, flags) => (await actions()).export(file, names, flags));
  command("list", "list the images on this node").action(async (flags) => (await actions()).list(flags));
  command("status", "show which nodes have the shared images")
    .addOption(formatOption(["pretty", "json"]))
    .action(async (flags) => (await actions()).status(flags));
  command("share <names...>", "share images that were imported on this node only").action(
    async (names, flags) => (await actions()).share(names, flags),
  );
  command("approve <name> <digest>", "let other nodes use an image imported on a worker").action(
    async (name, digest, flags) => (await actions()).approve(name, digest, flags),
  );
  command("remove <names...>", "remove images; shared images are removed from all nodes").action(
    async (names, flags) => (await actions()).remove(names, flags),
  );
  command("setup-tilt", "enable the registry, log Docker in to it, and allow this cluster in a Tiltfile")
    .argument("[tiltfile]", "the Tiltfile", "Tiltfile")
    .action(async (file, flags) => (await import("./tilt.ts")).setUpTilt(context, file, flags));
  dataDir(images.command("list-layers", { hidden: true }))
    .description("print the layers that an archive may leave out, for `lab load`")
    .action(async (flags) => (await actions()).listLayers(flags));
}

/** Adds the arguments that `images load` and `lab load` share. */
export function loadArguments(command: Command): Command {
  const from = new Option("--from <engine>", "the engine to ask (default: the one with the newest image)");
  return restartFlags(
    command
      .argument("<image>", "the image's name in the engine, by which pods then refer to it")
      .addOption(from.choices(["docker", "podman", "buildah"])),
  );
}

function restartFlags(command: Command): Command {
  return command
    .option("--restart", "restart the workloads that use the image, and wait until they run it")
    .addOption(timeout("how long to wait for restarted workloads"));
}

/** Declares `import`, which `microk8s images` has too. */
export function addImportCommand(images: Command, context: CommandContext): void {
  const actions = async () => (await import("./actions.ts")).imageCommands(context);
  restartFlags(dataDir(images.command("import")))
    .description("import images from a Docker or OCI archive and share them with all nodes")
    .argument("[file]", 'a tar, plain or compressed with gzip or zstd; "-" is standard input', "-")
    .option("--local", "import on this node only")
    .option(
      "--name <name>",
      "import the archive's only image under this name; repeatable",
      (name, earlier?: string[]) => [...(earlier ?? []), name],
    )
    .action(async (file, flags) => (await actions()).import(file, flags));
}
