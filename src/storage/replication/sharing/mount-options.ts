/** Divides a shared volume's mount options between the primary's file system and the pods' bind mounts. Pure. */

const podFlags = ["ro", "noexec", "nosuid"];

export function splitMountOptions(mountOptions: readonly string[]): { server: string[]; pod: string[] } {
  const all = mountOptions.flatMap((each) => each.split(","));
  const { server = [], pod = [] } = Object.groupBy(all, (each) =>
    podFlags.includes(each) ? "pod" : "server",
  );
  return { server, pod };
}
