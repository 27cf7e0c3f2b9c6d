/** Tells which local users and groups can become root. Files that they can write give them no further privilege. */
import { readIfExists } from "./files.ts";

/** The groups to which distributions grant sudo. */
export const administratorGroups = ["sudo", "wheel"];

export function isAdministrator(uid: number): boolean {
  return uid === 0 || administrators().some((each) => each.uid === uid);
}

/** True for root's group, the sudo groups, and the private group of an administrator or of the user `alsoTrustedUid`. */
export function isAdministratorGroup(gid: number, alsoTrustedUid?: number): boolean {
  if (gid === 0) return true;
  const group = readGroups().find((each) => each.gid === gid);
  if (group === undefined) return false;
  const members = readUsers().filter((user) => isMember(user, group));
  return (
    administratorGroups.includes(group.name) ||
    (members.some(({ name }) => name === group.name) &&
      members.every(({ uid }) => uid === alsoTrustedUid || isAdministrator(uid)))
  );
}

interface User {
  name: string;
  uid: number;
  gid: number;
}

interface Group {
  name: string;
  gid: number;
  members: string[];
}

function administrators(): User[] {
  const groups = readGroups().filter(({ name }) => administratorGroups.includes(name));
  return readUsers().filter((user) => groups.some((group) => isMember(user, group)));
}

function isMember(user: User, group: Group): boolean {
  return user.gid === group.gid || group.members.includes(user.name);
}

function readUsers(): User[] {
  return recordsOf("/etc/passwd").map(([name = "", , uid, gid]) => ({
    name,
    uid: Number(uid),
    gid: Number(gid),
  }));
}

function readGroups(): Group[] {
  return recordsOf("/etc/group").map(([name = "", , gid, members = ""]) => ({
    name,
    gid: Number(gid),
    members: members.split(","),
  }));
}

/** Reads the file instead of running getent, because a directory service can block the node. */
function recordsOf(path: string): string[][] {
  return (readIfExists(path)?.match(/^[^#+].*/gm) ?? []).map((line) => line.trim().split(":"));
}
