/**
 * Replaces itself with the program in its arguments, for which transparent huge pages are then off. A node cannot switch
 * them off itself, because Node.js touches its stacks and heaps before it runs any script.
 */
import { disableHugePages } from "#lib/host/transparent-huge-pages.ts";

const command = process.argv.slice(2);
disableHugePages();
process.execve!(command[0]!, command);
