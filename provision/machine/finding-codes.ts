/**
 * The catalogue of finding codes that a node reports during planning, when the document is valid but may not fit this
 * machine. As in config/messages/codes.ts, the codes are a contract: a code never changes its meaning.
 */
import type { Finding } from "../../lib/core/finding.ts";

export const PLANNING_FINDING_CODES = {
  "disk-not-found": {
    meaning: "no usable disk on this machine matches the document",
    hint: "fix the path or selector; cctl disk list lists every disk and why it cannot be used",
  },
  "disk-ambiguous": {
    meaning: "several disks match where exactly one is required",
    hint: "narrow the selector: a serial or wwn identifies one disk",
  },
  "disk-not-confirmed": {
    meaning: "the document now selects another disk, or a disk with other contents, than when it was confirmed",
    hint: "select the disk by its serial or wwn, then apply the document again and review the plan",
  },
  "claimed-twice": {
    meaning: "two entries in the document refer to the same disk",
    hint: "choose another disk for one of the entries",
  },
  "holds-data": {
    meaning: "a disk contains data, and the document does not set wipe: true",
    hint: "choose another disk, or set wipe: true on that entry, which erases all data on the disk",
  },
  "in-use": {
    meaning: "a disk is mounted, used as swap or open; wipe never erases a disk that is in use",
    hint: "release the disk first: unmount it, run swapoff, or stop whatever is using it",
  },
  held: {
    meaning: "a disk shares an array or mapping with other disks that must not be erased",
    hint: "set wipe: true on every member, which erases them all, or stop the array manually",
  },
  unreadable: {
    meaning: "a disk could not be read, so its contents are unknown",
    hint: "check the disk and its cabling; a disk with unknown contents is not changed",
  },
  "installed-elsewhere": {
    meaning: "the node runs from a different disk than the one in install.disk",
    hint: "boot the live system to install onto that disk, or fix install.disk",
  },
  "other-installation": {
    meaning: "a disk that the installation does not write contains another Corium installation",
    hint: "disconnect or erase that disk, because the machine may boot it instead of the new installation",
  },
  "not-inspected": {
    meaning: "the machine's disks, network or OS image could not be read, so nothing can be planned",
    hint: "the message names what failed; the first boot would fail in the same way",
  },
  "secret-invalid": {
    meaning: "a secret that was sent with the document is not valid for the field that reads it",
    hint: "check that the right file was given for this secret",
  },
  "system-array": {
    meaning: "an array in the document has the same name as one of the system mirror's arrays",
    hint: "choose another name",
  },
  "own-data": {
    meaning: "a disk contains data that this node created",
    hint: "to erase that data, set wipe: true and also use --wipe-own, when claiming, when retrying or on the console",
  },
  "own-incomplete": {
    meaning: "storage that this node created is only partly present",
    hint: "connect the missing disk, or erase the remaining data with wipe: true and --wipe-own",
  },
  "own-differs": {
    meaning: "storage that this node created no longer matches the document",
    hint: "change the document to match the existing storage, or erase its data with wipe: true and --wipe-own",
  },
  "same-uuid": {
    meaning: "another disk contains a copy of a filesystem or volume that is mounted or unlocked by UUID",
    hint: "disconnect the cloned disk; otherwise either disk could be the one that is written to",
  },
  adopted: {
    meaning: "matching storage from an earlier installation is reused, and is not erased",
    hint: "no action is needed",
  },
  "point-not-empty": {
    meaning: "a mount point in the document is not empty, and the mount would hide its contents",
    hint: "choose another mount point; the message lists the contents",
  },
  "point-taken": {
    meaning: "storage added to a running node would be mounted on a path used by k0s, another mount or a file",
    hint: "choose another mount point: a directory that is empty or does not exist yet",
  },
  "earlier-stack": {
    meaning: "k0s was started with manifests that have since been removed from the document",
    hint: "add the stack back to the document, or reset the node",
  },
  "k0s-mount": {
    meaning:
      "k0s was started with a filesystem mounted on one of its directories, and that mount is no longer in the document",
    hint: "add the mount back to the document, or reset the node",
  },
  "kernel-name": {
    meaning: "a kernel device name may refer to a different disk after a reboot",
    hint: "use the stable name in the hint",
  },
  "mixed-sectors": {
    meaning: "the members of an array have different sector sizes",
    hint: "use disks with the same sector size",
  },
  "unequal-sizes": {
    meaning: "the members of an array differ in size, so capacity beyond the smallest member is unused",
    hint: "use disks of the same size, or accept the unused capacity",
  },
  "array-not-found": {
    meaning: "this node has no array with that name",
    hint: "cctl status lists the arrays",
  },
  "array-lost": {
    meaning: "the array is not running, or has lost more disks than its RAID level tolerates",
    hint: "reconnect its disks and reboot the node, or restore from a backup",
  },
  "array-busy": {
    meaning: "the array is rebuilding or resyncing, and a working member cannot be replaced until that finishes",
    hint: "wait until it finishes; cctl status shows the progress",
  },
  "no-redundancy": {
    meaning: "a RAID 0 array has no redundancy, so none of its disks can be replaced",
    hint: "restore the data from a backup",
  },
  "not-a-member": {
    meaning: "the disk to replace is not a member of the array",
    hint: "choose one of the members listed in the hint",
  },
  "last-copy": {
    meaning: "the disk to replace holds the only complete copy of the system",
    hint: "specify the failed or missing disk instead",
  },
  "still-working": {
    meaning: "both disks of the system mirror are working, and a working one cannot be removed through the API",
    hint: "physically remove the disk that you want to replace, then try again",
  },
  "already-member": {
    meaning: "the replacement disk is already a member of the array",
    hint: "choose an unused disk",
  },
  "other-missing": {
    meaning: "another disk of the array is missing and would be replaced instead of the specified one",
    hint: "replace the missing disk first",
  },
  "member-too-small": {
    meaning: "the disk is smaller than the smallest member of the array",
    hint: "use a disk that is at least as large",
  },
  "spare-too-small": {
    meaning: "a spare is smaller than the members that it may have to replace",
    hint: "use a spare at least as large as the smallest member",
  },
  "write-hole": {
    meaning: "RAID 5 and 6 can lose data if power fails while the array is degraded",
    hint: "use RAID 1 or 10, or a UPS",
  },
  "sector-size": {
    meaning: "a disk has an unsupported sector size",
    hint: "use a disk with 512-byte or 4096-byte sectors",
  },
  "not-bootable": {
    meaning: "this machine cannot boot from that disk in its current firmware mode",
    hint: "switch the firmware to UEFI and boot the installation media again, or choose a disk with 512-byte sectors",
  },
  "kernel-args-signed": {
    meaning: "the document sets kernel arguments, but those of an image with your own Secure Boot keys are fixed",
    hint: "remove them from the document, and pass them to ./dev image --args",
  },
  "kernel-args-length": {
    meaning: "the kernel arguments of the installer and the document are too long together",
    hint: "boot with fewer arguments, or shorten node.kernelArgs",
  },
  "kernel-arg-dropped": {
    meaning: "the installer was booted with a kernel argument that the installed system cannot have",
    hint: "if the machine needs the argument, look for a firmware setting or another argument with the same effect",
  },
  "disk-too-small": {
    meaning: "the disk is too small for its intended contents",
    hint: "use a larger disk; the message gives the required size",
  },
  "small-system-disk": {
    meaning: "the system disk leaves less than 8 GiB for k0s, container images, logs and upgrades",
    hint: "use a disk of 16 GiB or more, or mount a data disk at /var/lib/k0s",
  },
  installed: {
    meaning: "the disk contains a Corium installation",
    hint: "to erase that installation and its data and reinstall, set wipe: true and use --wipe-own",
  },
  "no-recovery-key": {
    meaning: "install.encrypt is set, but nobody would receive the recovery key",
    hint: "run `cctl luks recovery-system NODE`, install at the console, or set backup.recipients",
  },
  "not-encrypted": {
    meaning: "install.encrypt is set, but the node was installed without encryption",
    hint: "boot the live system to reinstall with encryption, or remove install.encrypt",
  },
  "no-tpm2": {
    meaning: "a volume or the system is set to unlock with a TPM 2.0, but this machine has none",
    hint: "enable the TPM in the firmware setup; otherwise use unlock: passphrase for a volume, or remove install.encrypt",
  },
  "tpm-unusable": {
    meaning: "a test key could not be bound to the TPM, which may have an owner password or no SHA-256 PCR bank",
    hint: "in the firmware setup, enable the SHA-256 bank, or clear the TPM, which destroys every key that it holds",
  },
  "pcr7-unmeasured": {
    meaning:
      "the TPM has no boot measurement to bind a volume to, because Secure Boot is off or the machine booted in BIOS mode",
    hint: "enable Secure Boot, or add the kernel argument corium.luks-pcr7=acknowledged (with --netboot: --acknowledge-pcr7) if you only need to protect disks that leave the machine",
  },
  "unfilled-passphrase": {
    meaning: "the passphrase of a new volume is an unfilled variable or still encrypted",
    hint: "fill in or decrypt the value first; Corium does neither",
  },
  "secret-too-late": {
    meaning: "a volume's passphrase is reachable only through the overlay, which starts after volumes are unlocked",
    hint: "use a passphrase source that is reachable without the overlay",
  },
  missing: {
    meaning: "a setting that this machine requires is missing",
    hint: "add the setting named in the hint",
  },
  "no-cgroup2": {
    meaning: "the kernel has no cgroup v2 hierarchy",
    hint: "remove any kernel arguments that disable cgroup v2",
  },
  memory: {
    meaning: "the machine has less memory than its role requires or than is recommended",
    hint: "add memory, or choose another role",
  },
  "k0s-missing": { meaning: "the k0s binary in the image failed to report its version", hint: "reinstall the image" },
  "k0s-version": {
    meaning: "the document requires a different k0s version than the image contains",
    hint: "install an image with that version, or remove kubernetes.version",
  },
  "k0s-too-old": {
    meaning: "the document uses a field that the image's k0s version does not support",
    hint: "install a newer image, or remove the field",
  },
  "old-datastore": {
    meaning:
      "a reused disk may hold an earlier datastore, which the first boot checks before it changes anything there",
    hint: "if the first boot stops at it, choose a side with --prefer",
  },
  "old-k0s": {
    meaning: "/var/lib/k0s contains data from another k0s installation",
    hint: "remove that data, or reset the node",
  },
  "restore-unfit": {
    meaning: "the document does not describe a controller that the backup can be restored onto",
    hint: "use the role and datastore type of the node that was backed up; remove join, and old addresses in k0s.patch",
  },
  "range-overlap": {
    meaning: "the pod or service range overlaps the node's own network, gateway or DNS server",
    hint: "change the machine's network; only a new cluster can take another podCIDR or serviceCIDR",
  },
  "overlay-swallows": {
    meaning: "an allowedIPs range routes addresses into the tunnel that must stay outside it",
    hint: "narrow allowedIPs",
  },
  "overlay-mtu": {
    meaning: "an overlay's MTU is too large for the underlying interface",
    hint: "lower the overlay's mtu",
  },
  "overlay-name": {
    meaning: "an overlay has the same name as an existing network interface",
    hint: "rename the overlay",
  },
  "no-card": {
    meaning: "links refers to a network interface that this machine does not have",
    hint: "use one of the available interfaces, or mark the link as optional",
  },
  "link-taken": {
    meaning: "links refers to one network interface twice, or gives a new link the name or MAC address of another",
    hint: "list each interface once, and choose an unused name",
  },
  "known-address": {
    meaning: "a change to links or node.addresses would remove or change the node's address in the cluster",
    hint: "keep that address, or move the node with `cctl cluster move`",
  },
  "no-node-address": {
    meaning: "the machine has no address that matches node.addresses",
    hint: "assign one in links, or change node.addresses",
  },
  "no-link": {
    meaning: "no network interface was found to hold the virtual IP",
    hint: "set ha.interface to one of this machine's interfaces",
  },
  "vip-off-subnet": {
    meaning: "the virtual IP is not in any subnet of its interface",
    hint: "choose an address in the interface's subnet",
  },
  "vip-boundary": {
    meaning: "the virtual IP is the network or broadcast address of its subnet",
    hint: "choose a host address within the subnet",
  },
  "vip-prefix": {
    meaning: "the virtual IP's prefix length differs from that of its interface's subnet",
    hint: "use the subnet's prefix length",
  },
  "vip-own": {
    meaning: "the virtual IP is one of the node's own addresses",
    hint: "choose an address that is not assigned to any node",
  },
  "peer-own": {
    meaning: "the node's own address is in its list of VRRP unicast peers",
    hint: "list only the other controllers; each node's document needs a different list",
  },
  "vip-gateway": { meaning: "the virtual IP is the gateway's address", hint: "choose an unused address" },
  "vip-taken": { meaning: "another host already uses the virtual IP", hint: "choose an unused address" },
  "vrid-taken": {
    meaning: "the document's VRRP router ID is already advertised on the network",
    hint: "choose another ha.virtualRouterID, or add a join token if the advertisements come from this same cluster",
  },
  "cluster-exists": {
    meaning: "the cluster that the document would create already exists",
    hint: "give this node a join token, or stop the other cluster",
  },
  "endpoint-elsewhere": {
    meaning: "cluster.endpoint does not resolve to the virtual IP",
    hint: "fix the DNS record, or set cluster.endpoint to the virtual IP itself",
  },
  "leased-address": {
    meaning: "a controller's address is a DHCP lease, or a dual-stack node's IPv6 address is dynamic, and may change",
    hint: "give the node a static address or a DHCP reservation",
  },
  "k0s-schema": {
    meaning: "k0s would reject or ignore part of the patched configuration",
    hint: "fix k0s.patch at the reported path",
  },
  "k0s-unknown-key": {
    meaning: "the patch contains a key that k0s does not recognize",
    hint: "fix the key; the hint suggests the closest valid one",
  },
  "no-balancer": {
    meaning: "the cluster has several controllers but no virtual IP or load balancer in front of them",
    hint: "enable ha, point cluster.endpoint at a load balancer, or enable node-local load balancing in k0s.patch",
  },
  "chart-version": {
    meaning: "an add-on has no usable exact version, so k0s upgrades it at every start or cannot install it",
    hint: "set the chart's full version, such as 1.2.3",
  },
  "chart-not-text": {
    meaning: "k0s would parse a chart or repository field as a non-string value, which stops all add-ons",
    hint: "for a version or password in k0s.patch, nest the quotes: '\"1.10\"'; for other fields, choose another name",
  },
  "unmanaged-file": {
    meaning:
      "an argument in the patch names a file that Corium does not create, so a new or restored controller may lack it",
    hint: "use the fields of kubernetes or trust instead, put the file in your image, or keep a copy",
  },
  "revoked-key": {
    meaning: "a key in access.ssh was revoked, so the node does not let it log in",
    hint: "remove it from the file, or readmit it with `cctl access ssh add`",
  },
  "pinned-image": {
    meaning: "the patch sets the version of one of k0s's images, which then does not follow upgrades",
    hint: "remove the image from the patch; for another registry, set registries or spec.images.repository",
  },
  "pod-range": {
    meaning: "the IPv6 pod range cannot be divided among the nodes, so no node can join",
    hint: "use a prefix length from /101 to /117, such as /108",
  },
  "port-taken": {
    meaning: "the patch gives a k0s component a port that the node API or another component uses",
    hint: "choose another port, such as 7445",
  },
} as const satisfies Readonly<Record<string, { readonly meaning: string; readonly hint: string }>>;

export type PlanningFindingCode = keyof typeof PLANNING_FINDING_CODES;

export const planningError = (code: PlanningFindingCode, path: string, message: string, hint?: string): Finding => ({
  severity: "error",
  code,
  path,
  message,
  ...(hint === undefined ? {} : { hint }),
});

export const planningWarning = (code: PlanningFindingCode, path: string, message: string, hint?: string): Finding => ({
  ...planningError(code, path, message, hint),
  severity: "warning",
});
