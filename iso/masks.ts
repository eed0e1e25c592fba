/**
 * The units that must never run on a node. Storage-related masks are in iso/rootfs-storage. A masked unit is a symlink
 * to /dev/null in the image's /etc/systemd/system, which is read-only below the overlay.
 */
export const MASKED_UNITS = [
  // No terminal offers a login or a shell.
  "getty@.service",
  "serial-getty@.service",
  "autovt@.service",
  "console-getty.service",
  "container-getty@.service",
  "getty.target",
  "debug-shell.service",
  "emergency.service",
  "rescue.service",
  "systemd-ask-password-console.path",
  "systemd-ask-password-console.service",
  "systemd-ask-password-wall.path",
  "systemd-ask-password-wall.service",
  "ctrl-alt-del.target",
  // These units would act without the document asking for it.
  "sys-kernel-debug.mount",
  "systemd-firstboot.service",
  "systemd-homed-firstboot.service",
  "systemd-machine-id-commit.service",
  "systemd-hwdb-update.service",
  "ldconfig.service",
  "systemd-update-done.service",
  "systemd-journal-catalog-update.service",
  "systemd-sysusers.service",
  "systemd-remount-fs.service",
  "systemd-hibernate-clear.service",
  "systemd-hibernate.service",
  "systemd-hybrid-sleep.service",
  "systemd-suspend.service",
  "systemd-suspend-then-hibernate.service",
  "sleep.target",
  "suspend.target",
  "hibernate.target",
  "hybrid-sleep.target",
  "mdmonitor.service",
  // Debian's unit flushes the whole ruleset, including the tables of Corium, kube-proxy and the CNI.
  "nftables.service",
  "keepalived.service",
  "smartmontools.service",
  "smartd.service",
  "apt-daily.timer",
  "apt-daily-upgrade.timer",
  "dpkg-db-backup.timer",
  "motd-news.timer",
] as const;

/**
 * Targets that are redirected to the rescue menu, so that `rescue` on the kernel command line gives no shell. We ship
 * our own emergency.target.
 */
export const RESCUE_TARGET_ALIASES = ["rescue.target"] as const;

/**
 * The generators to mask. Generators act on the kernel command line and on disks before any unit runs, and can start a
 * debug shell, run commands, mount partitions or start sshd on vsock. Two stay enabled: corium-console-generator, and
 * systemd-cryptsetup-generator, which opens only the volumes in /etc/crypttab. That file contains only our own lines.
 */
export const MASKED_GENERATORS = [
  "systemd-bless-boot-generator",
  "systemd-debug-generator",
  "systemd-fstab-generator",
  "systemd-getty-generator",
  "systemd-gpt-auto-generator",
  "systemd-hibernate-resume-generator",
  "systemd-import-generator",
  "systemd-integritysetup-generator",
  "systemd-rc-local-generator",
  "systemd-run-generator",
  "systemd-ssh-generator",
  "systemd-system-update-generator",
  "systemd-sysv-generator",
  "systemd-tpm2-generator",
  "systemd-veritysetup-generator",
  "lvm2-activation-generator",
  "rpc-pipefs-generator",
] as const;
