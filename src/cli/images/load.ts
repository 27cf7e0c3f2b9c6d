/** Implements `trivet images load` and `trivet lab load`, which differ only in how they reach the importing node. */
import { parseJson } from "#lib/base/validate.ts";
import { defaultDataDir } from "#lib/host/paths.ts";
import type { Lab } from "#lab/lab.ts";
import { labCommand } from "#lab/names.ts";
import { copyArchive } from "#ops/images/archive-input.ts";
import { knownLayersSchema, withExportedImage } from "#ops/images/engine-export.ts";
import type { KnownLayer } from "#ops/images/engine-export.ts";
import { findBuiltImages, titleOf } from "#ops/images/engines.ts";
import type { EngineName } from "#ops/images/engines.ts";
import { listKnownLayers } from "#ops/images/known-layers.ts";
import type { CommandContext } from "../shared/context.ts";
import { importAndShare, requireImportable, warn } from "./actions.ts";
import type { ImportFlags } from "./actions.ts";
import { writeError, writeOutput } from "../shared/terminal.ts";

type LoadFlags = Pick<ImportFlags, "restart" | "timeout"> & { from?: EngineName };

interface ImportingNode {
  listLayers(): Promise<KnownLayer[]>;
  import(archive: AsyncIterable<Uint8Array>, names: string[]): Promise<void>;
}

export async function loadIntoNode(
  context: CommandContext,
  name: string,
  flags: LoadFlags & { dataDir: string },
): Promise<void> {
  await requireImportable(flags);
  await load(name, flags.from, {
    listLayers: () => listKnownLayers(flags.dataDir),
    async import(bytes, names) {
      await using archive = await copyArchive(flags.dataDir, name, () => bytes);
      await importAndShare(context, archive, { ...flags, name: names });
    },
  });
}

export async function loadIntoLab(
  { launcher }: CommandContext,
  lab: Lab,
  name: string,
  { from, restart, timeout }: LoadFlags,
): Promise<void> {
  const [node] = lab
    .status()
    .filter(({ role, state }) => role === "control-plane" && state === "running")
    .toSorted((a, b) => a.cutOffFrom.length - b.cutOffFrom.length);
  if (!node)
    throw new Error(
      `no control-plane node of the lab is running: see "trivet ${labCommand(lab.dir, "status")}"`,
    );
  const images = (command: string) => [launcher, "images", command, `--data-dir=${defaultDataDir}`];
  await load(name, from, {
    async listLayers() {
      const output = await lab.mustRun(node.name, images("list-layers"));
      return parseJson(knownLayersSchema, output, `the layers of ${node.name}`);
    },
    async import(input, names) {
      const flags = [
        ...names.map((each) => `--name=${each}`),
        ...(restart ? ["--restart", `--timeout=${timeout}`] : []),
      ];
      const argv = [...images("import"), ...flags];
      const { code, stdout, stderr } = await lab.run(node.name, argv, { input, timeoutMs: Infinity });
      writeOutput(stdout);
      writeError(stderr.replace(/[^\n]$/, "$&\n"));
      if (code !== 0) process.exitCode = 1;
    },
  });
}

async function load(name: string, from: EngineName | undefined, node: ImportingNode): Promise<void> {
  const [[image, ...older], layers] = await Promise.all([findBuiltImages(name, from), node.listLayers()]);
  for (const { engine } of older) warn(`ignored an older image with this name in ${titleOf(engine)}`);
  await withExportedImage(image, layers, ({ archive, summary }) => {
    writeError(`loading ${name} from ${titleOf(image.engine)}: ${summary}\n`);
    return node.import(archive, image.names);
  });
}
