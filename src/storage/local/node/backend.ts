/**
 * The interface through which a node stores local PersistentVolumes: as directories, disk image files or LVM volumes.
 * Every step can be repeated after a crash.
 */
import type { Volume } from "./volume-records.ts";

export interface VolumeBackend {
  /** Returns the path of the volume's directory, file or device, for display. */
  location(volume: Volume): string;
  /** Returns the space that the volume uses on the host's file system, or 0 if that cannot be determined cheaply. */
  usedBytes(volume: Volume): Promise<number>;
  /** Returns the space that is needed to copy the volume. */
  snapshotBytes(volume: Volume): Promise<number>;
  /** Returns a text that differs after any write to a directory or an image. */
  changeStamp(volume: Volume): Promise<string>;
  /** Returns the current size of the image or logical volume. */
  diskBytes?(volume: Volume): Promise<number>;
  /**
   * Checks the file system and makes safe repairs. Rejects if errors remain. Returns false if the check was skipped
   * because the volume is in use.
   */
  check?(volume: Volume, isForced: boolean): Promise<boolean>;
  /**
   * Creates a world-writable volume that is empty or a copy of `source`. The source must not be larger than the volume.
   */
  create(volume: Volume, source: Volume | undefined): Promise<void>;
  /**
   * Expands the volume to hold `sizeBytes` of data. Returns false if the last step must wait until the volume is
   * unmounted.
   */
  grow(volume: Volume): Promise<boolean>;
  /** Returns the directory or device to expose to pods. `mountPoint` is an empty directory. */
  open(volume: Volume, mountPoint: string, mountOptions: readonly string[]): Promise<string>;
  /** Called when no pod uses the volume any more. */
  close(volume: Volume, mountPoint: string): Promise<void>;
  /** Cleans up after an operation that a crash interrupted. */
  recover(volume: Volume): Promise<void>;
  /** Deletes everything except the volume's metadata file, `volume.json`. */
  remove(volume: Volume): Promise<void>;
}
