import type { ValidationProblem } from "./codes.ts";

export type NetworkArgProblem = HintedProblem;

const FORMS = {
  ip: "ip=dhcp, ip=INTERFACE:dhcp or ip=ADDRESS::GATEWAY:NETMASK:HOSTNAME:INTERFACE:none, e.g. ip=192.0.2.9::192.0.2.1:255.255.255.0::eno1:none; put IPv6 addresses in brackets",
  nameserver: "one nameserver=ADDRESS for each server, without brackets",
  "rd.route": "rd.route=NETWORK/PREFIX:GATEWAY:INTERFACE; with IPv6, put NETWORK/PREFIX and GATEWAY in brackets",
  vlan: "vlan=NAME:PARENT, e.g. vlan=eno1.7:eno1",
  bond: "bond=NAME:MEMBERS, e.g. bond=bond0:eno1,eno2",
  bridge: "bridge=NAME:MEMBERS, e.g. bridge=br0:eno1",
  ifname: "ifname=NAME:MAC, e.g. ifname=lan0:52:54:00:12:34:56",
  "net.ifname_policy": "a comma-separated list of kernel, keep, database, onboard, slot, path or mac",
} as const;

export type NetworkArgName = keyof typeof FORMS;

type HintedProblem = ValidationProblem & { readonly hint: string };

/** Messages about kernel arguments that configure the network. They show no values, like all others about arguments. */
export const networkArgMessages = {
  invalid: (name: NetworkArgName, reason: string): NetworkArgProblem => ({
    code: "value",
    message: `${name}= cannot be used to configure the network: ${reason}`,
    hint: `write ${FORMS[name]}`,
  }),
  bondOptions: (): NetworkArgProblem => ({
    code: "no-effect",
    message: "the options of bond= are ignored, so the bond uses balance-rr and does not monitor its members",
    hint: "boot with one interface, and define the bond and its mode in the document's links",
  }),
  noNetmask: (): NetworkArgProblem => ({
    code: "off-subnet",
    message: "ip= has no netmask, so the address gets /32 or /128 and no other host is in its subnet",
    hint: "put the netmask in the fourth field, e.g. 255.255.255.0, or 64 for IPv6",
  }),
  unsupported: (name: string): NetworkArgProblem => ({
    code: "no-effect",
    message: `${name}= belongs to another distribution's installer or initramfs, and is ignored`,
    hint: "use ip=, nameserver=, vlan= and bond=, or the document's links",
  }),
};
