/** Lists the host's groups whose members may use the node. */
import { existsSync } from "node:fs";
import { groupScriptPath, isGroupEnabled, trivetGroup } from "./group.ts";
import { microk8sGroup, privilegedScriptPath, sudoersPath } from "./microk8s-command.ts";

interface AccessGroup {
  name: string;
  /** The script that the group's sudo rule allows. */
  script: string;
  /** Needs root. */
  isEnabled(): boolean;
}

export function accessGroups(): AccessGroup[] {
  return [
    { name: trivetGroup, script: groupScriptPath, isEnabled: isGroupEnabled },
    { name: microk8sGroup, script: privilegedScriptPath(), isEnabled: () => existsSync(sudoersPath) },
  ];
}
