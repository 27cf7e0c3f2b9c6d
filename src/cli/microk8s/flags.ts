/** MicroK8s' flags, which both Trivet's own commands and those of `trivet microk8s` accept. */
import { Option } from "commander";
import type { Command } from "commander";
import { durationOption } from "../shared/flags.ts";

export const addonFlag = [
  "-a, --addon <name>",
  'print only "enabled" or "disabled" for this add-on',
] as const;
export const loopbackFlag = ["-l, --use-loopback", "use 127.0.0.1 as the server's address"] as const;

export function chosenTokenFlags(command: Command): Command {
  return command
    .option("-t, --token <token>", "use this token, of at least 32 characters")
    .addOption(
      durationOption("-l, --token-ttl", "let any number of nodes use the token for this long", { min: -1 }),
    );
}

/** None has an effect: the role is the default, the cluster is always verified, and there is no memory guard. */
export function ignoredJoinFlags(command: Command): Command {
  command.addOption(new Option("--controlplane").hideHelp().conflicts(["worker", "witness"]));
  return hiddenFlags(command, "--skip-verify", "--disable-low-memory-guard");
}

/** MicroK8s needs this for `disable ha-cluster`. It has no effect. */
export function ignoredDisableFlags(command: Command): Command {
  return hiddenFlags(command, "-f, --force");
}

export interface AddonArgumentFlags {
  size?: string;
  storageclass?: string;
  defaultSslCertificate?: string;
}

export function addonArgumentFlags(command: Command): Command {
  return hiddenFlags(command, "--size <size>", "--storageclass <name>", "--default-ssl-certificate <secret>");
}

export function hiddenFlags(command: Command, ...flags: string[]): Command {
  for (const each of flags) command.addOption(new Option(each).hideHelp());
  return command;
}
