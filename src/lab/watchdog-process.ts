/**
 * Reboots a simulated host of `trivet lab` after its simulated hardware watchdog has reset it.
 * Usage: `watchdog-process.ts LAB_DIRECTORY HOST`.
 */
import { openLab } from "./lab.ts";

const [dir, name = ""] = process.argv.slice(2);
const lab = await openLab(dir);
await lab.powerOn(name);
await lab.start(name);
process.stdout.write(`${new Date().toISOString()} ${name} was reset by its watchdog\n`);
