/**
 * Configures DRBD as an administrator would: with drbdadm, protocol C and the default settings, over preallocated loop
 * images. Trivet refuses a node on which something else uses DRBD, so the add-on must be disabled meanwhile.
 */
import type { Guest } from "../../e2e/guests/guest.ts";
import type { Pair } from "../../e2e/storage/replicated/volume.ts";

export const plainDrbdPath = "/srv/plain/mount";
const drbdadm = "drbdadm --config-file /srv/plain/drbd.conf";
const disk = "/dev/loop100";

/** Mounts a new file system on the primary, until the result is disposed. */
export async function mountPlainDrbd(
  { primary, secondary }: Pair,
  sizeMiB: number,
): Promise<AsyncDisposable> {
  const host = ({ name, address }: Guest) => `on ${name} { address ${address}:7700; }`;
  const input = `global { usage-count no; }
    resource plain {
      net { protocol C; }
      device /dev/drbd0; disk ${disk}; meta-disk internal;
      ${host(primary)}
      ${host(secondary)}
    }\n`;
  const setUp = `mkdir -p ${plainDrbdPath}; cd /srv/plain; cat >drbd.conf
    fallocate --length ${sizeMiB}MiB image
    losetup --direct-io=on ${disk} image
    ${drbdadm} create-md --force plain
    ${drbdadm} up plain`;
  await using cleanUp = new AsyncDisposableStack();
  for (const guest of [primary, secondary]) {
    await guest.must(
      "apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends drbd-utils",
    );
    cleanUp.defer(async () => {
      await guest.must(`${drbdadm} down plain; losetup -d ${disk}; rm -r /srv/plain`);
    });
    await guest.must(setUp, { input });
  }
  await primary.must(`${drbdadm} wait-connect plain
    ${drbdadm} new-current-uuid --clear-bitmap plain/0
    ${drbdadm} primary plain
    mkfs.ext4 -q -b 4096 -E nodiscard,lazy_itable_init=0 /dev/drbd0
    mount /dev/drbd0 ${plainDrbdPath}
    grep 'Connected .* ds:UpToDate/UpToDate' /proc/drbd`);
  cleanUp.defer(async () => {
    await primary.must(`umount ${plainDrbdPath}`);
  });
  return cleanUp.move();
}
