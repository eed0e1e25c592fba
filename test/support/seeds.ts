/** Builds the files of NoCloud seeds in the forms that Terraform and Proxmox write. */
import { gzipSync } from "node:zlib";

export const mimePart = (type: string, body: string, encoding = "7bit"): string =>
  `Content-Transfer-Encoding: ${encoding}\r\nContent-Type: ${type}\r\nMime-Version: 1.0\r\n\r\n${body}`;

export const mimeMultipart = (parts: readonly string[], boundary = "MIMEBOUNDARY"): string =>
  `Content-Type: multipart/mixed; boundary="${boundary}"\nMIME-Version: 1.0\r\n\r\n` +
  `${parts.map((part) => `--${boundary}\r\n${part}\r\n`).join("")}--${boundary}--\r\n`;

/** Wraps a document as Terraform's cloudinit_config does by default. */
export const terraformUserData = (text: string): string =>
  gzipSync(mimeMultipart([mimePart("text/cloud-config", text)])).toString("base64");

type ProxmoxSettings = Readonly<Record<"name" | "mac" | "address" | "gateway" | "dns", string>>;

export const proxmoxSeedFiles = ({ name, mac, address, gateway, dns }: ProxmoxSettings) => ({
  "user-data": `#cloud-config\nhostname: ${name}\nmanage_etc_hosts: true\nusers:\n  - default\n`,
  "meta-data": "instance-id: 5d41402a\n",
  "vendor-data": "",
  "network-config": `version: 1
config:
    - type: physical
      name: eth0
      mac_address: '${mac}'
      subnets:
      - type: static
        address: '${address}'
        netmask: '255.255.255.0'
        gateway: '${gateway}'
    - type: nameserver
      address:
      - '${dns}'
      search:
      - 'site.example'
`,
});
