/** Says what continues after Ctrl-C. `run.test.ts` lists the commands that need no entry. */

const repeat = "run the same command again to finish";
const checkStatus = 'see "trivet status"';

/** Maps each message to its commands. */
export const interruptions: Readonly<Record<string, string>> = {
  [`a node that was already started keeps starting in the background; ${repeat}`]:
    "up, join, start, resume, restart, update-programs, microk8s start, microk8s join",
  [`a node that was told to stop still stops, but its containers may keep running; ${repeat}`]:
    "stop, shutdown, stop-pods, stand-down, retire-nodes, microk8s stop, lab stop",
  [`the cluster may be partly paused; ${repeat}, or else "trivet resume"`]: "pause",
  'the lab may be paused or stopped; "trivet lab start" brings it back, and finishes a restore that has changed its disks':
    "lab pause, lab resume, lab snapshot, lab restore",
  [`nothing continues, and what was removed so far stays removed; ${repeat}`]:
    "reset, volumes remove, volumes purge, backups delete, images remove, registry remove, registry purge, microk8s reset, lab down, lab unpublish",
  [`the node may already have left the cluster; ${repeat}, or else "trivet reset --keep-volumes"`]:
    "leave, microk8s leave",
  [`the cluster completes a removal or key rotation that has begun; ${repeat}`]:
    "remove-node, rotate-keys, microk8s remove-node",
  [`the cluster keeps applying the changes that it has received; ${repeat}`]:
    "enable, disable, demo, settings set, settings unset, " +
    "volumes adopt, volumes move, volumes compare, volumes resolve, volumes promote, backups schedule, " +
    "images load, lab load, images setup-tilt, images import, images share, images approve, registry gc, registry move, users revoke, token revoke, " +
    "microk8s enable, microk8s disable, microk8s images import",
  [`the work does not continue without this command, and may be partly done; ${repeat}`]:
    "migrate, restore, recover, undelete, rollback, backups restore, backups restore-volumes, volumes replicate, " +
    "volumes unreplicate, encryption enable, encryption rotate, encryption disable, encryption discard, " +
    "microk8s dbctl restore, microk8s install, microk8s uninstall",
  'a rolling reboot that has begun continues: see "trivet status", or stop it with "trivet reboot --cancel"':
    "reboot",
  'a backup that the node has begun may still complete: see "trivet backups list"': "backups now",
  "nothing continues, and the file was not completed":
    "backup, inspect, images export, microk8s dbctl backup, microk8s inspect",
  'the user may already exist: see "trivet users list"': "users add",
  [`a datastore that the drill has stopped restarts automatically: ${checkStatus}`]: "drill",
  'the nodes that were started keep running: see "trivet lab list"':
    "lab up, lab add-node, lab start, lab publish",
};

/** `path` is a command without the program's name. */
export function interruptionOf(path: string): string | undefined {
  return Object.keys(interruptions).find((message) => interruptions[message]!.split(", ").includes(path));
}
