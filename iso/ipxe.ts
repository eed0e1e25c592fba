/** Renders the script that iPXE runs to boot the live system. */
import { defaultConsolesOf } from "../boot/slot-args.ts";
import type { BootMediaImage } from "./grub-media.ts";
import { formatFixedKernelArgs } from "./grub.ts";

/** Renders `boot.ipxe`. It fetches files relative to its own URL, reports each failure and retries forever. */
export function renderIpxeScript(
  image: BootMediaImage & { readonly sha256: string; readonly isBaked: boolean; readonly args: string },
): string {
  const initrds = image.isBaked ? "initrd=initrd-net initrd=baked.img" : "initrd=initrd-net";
  return `#!ipxe
# Corium ${image.version}. Needs: vmlinuz, initrd-net, initrd and root.squashfs beside this file; root.squashfs is checked by its hash.
# Before chaining you can set \`args\`, more kernel arguments (set args corium.config=https://… hostname=n1),
# \`base\`, the URL of the directory that contains root.squashfs, with a trailing slash, and \`overlay\`, the URL of an extra initrd.
# \`args\` replaces the arguments that the image was built with, and \`extra-args\` adds to them.
# \`consoles\` replaces the default consoles (set consoles console=tty0).
:network
isset \${netX/ip} || dhcp || goto offline
isset \${overlay} && set overlay-arg initrd=overlay.img ||
isset \${base} || set base \${cwduri}
isset \${consoles} || set consoles ${defaultConsolesOf(image.architecture)}
${image.args === "" ? "" : `isset \${args} || set args ${image.args}\n`}:again
imgfree
echo Corium ${image.version}: loading from \${cwduri}
kernel vmlinuz ${initrds} ${formatFixedKernelArgs()} \${consoles} corium.mode=live corium.roothash=${image.rootHash} corium.hashoffset=${image.hashOffsetBytes} corium.root=\${base}root.squashfs corium.sha256=${image.sha256} BOOTIF=01-\${netX/mac:hexhyp} \${overlay-arg} \${args} \${extra-args} || goto failed
initrd initrd-net || goto failed
${image.isBaked ? "initrd baked.img || goto failed\n" : ""}isset \${overlay} || goto start
initrd --name overlay.img \${overlay} || goto failed
:start
boot || goto failed
:failed
echo Failed to load Corium from \${cwduri}: \${errno}; retrying in 5 seconds
echo (2d0c613b with https:// means that this iPXE does not trust the server certificate: use http://, the files are checked by hash)
sleep 5
goto again
:offline
echo Failed to get an address by DHCP; retrying in 5 seconds
sleep 5
goto network
`;
}
