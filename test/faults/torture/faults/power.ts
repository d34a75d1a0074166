/**
 * Cuts the power of a disk: everything on it that was not synced is forgotten, as if the machine had lost it.
 *
 * One thing is unlike a power cut: processes live on. A sync that is under way at that moment may return 0
 * to them although its data is forgotten (seen with a program of ten lines, in one cut of twelve, on Linux
 * 6.18; never for a sync that had returned before the ioctl began). So freeze them before.
 */
import type { Requirement } from '../../../support/requires.ts';
import { type LoopDisk, LOOP_DISK_REQUIREMENTS, command } from '../rig/loop-disk.ts';

export const POWER_REQUIREMENTS: readonly Requirement[] = [...LOOP_DISK_REQUIREMENTS, 'perl'];

/**
 * 0x8004587d is FS_IOC_SHUTDOWN, 2 is FS_SHUTDOWN_FLAGS_NOLOGFLUSH: not even the journal is written.
 * Perl, since Node has no ioctl; it is in every Debian.
 */
const SHUT_DOWN = `for my $mount (@ARGV) {
  open(my $directory, "<", $mount) or die "open $mount: $!\\n";
  my $flags = pack("L", 2);
  ioctl($directory, 0x8004587d, $flags) or die "FS_IOC_SHUTDOWN of $mount: $!\\n";
}`;

/**
 * For file systems that lack it: the device shrinks to one page, so it takes nothing more. LOOP_GET_STATUS64
 * and LOOP_SET_STATUS64; the fifth number of struct loop_info64 is its size limit.
 */
const SHRINK = `for my $path (@ARGV) {
  open(my $device, "+<", $path) or die "open $path: $!\\n";
  my $info = "\\0" x 232;
  ioctl($device, 0x4c05, $info) or die "LOOP_GET_STATUS64 of $path: $!\\n";
  substr($info, 32, 8) = pack("Q", 4096);
  ioctl($device, 0x4c04, $info) or die "LOOP_SET_STATUS64 of $path: $!\\n";
}`;

/**
 * Of these disks at the same moment; `mountAgain` brings them back. Their users must be frozen, and get EIO
 * from here on.
 */
export async function cutPower(disks: readonly LoopDisk[]): Promise<void> {
  if (disks.every(({ fileSystem }) => fileSystem !== 'btrfs')) {
    await command('perl', ['-e', SHUT_DOWN, ...disks.map(({ mountPoint }) => mountPoint)]);
  } else {
    await command('perl', ['-e', SHRINK, ...(await Promise.all(disks.map((disk) => disk.device())))]);
  }
}
