/** The dialogue for `e`, which sets or removes a static address, or a DHCP lease beside the document's address. */
import { ROUTER_REPLACED_PAGE } from "../../api/checks/kinds/network.ts";
import type { NetworkInterface, StaticAddressBody } from "../../api/network.ts";
import { describeAddresses, describeInterface, describeStaticAddress } from "../../api/messages/network.ts";
import { formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import {
  findAddressProblem,
  findDnsProblem,
  findGatewayProblem,
  findVlanProblem,
  normalizeAddress,
} from "../../provision/console-address/lint.ts";
import { interfaceInDocumentError } from "../../provision/console-address/errors.ts";
import {
  type Dialogue,
  type Lines,
  chooseOne,
  confirm,
  describeFailedChange,
  prompt,
  promptForNumber,
  typedText,
} from "./dialogue.ts";
import { type ApiDialogue, callApi, queryApi } from "./request.ts";

const LEASE_PATH = "/v1/network/lease";
const HOW_TO_CHECK = "press n on the status screen to check the network";
const KEYBOARD_HINT = "the keyboard has the US layout; the number pad's / and - work on every keyboard";
const IN_SERVICE_WARNING = "warning: this node is in service; k0s may stop working if its address changes";

export function* startAddressDialogue(name: string, isInService: boolean): ApiDialogue {
  const network = yield* queryApi({ method: "GET", path: "/v1/network" }, "reading the network interfaces");
  const nics = network.interfaces.filter(({ kind, consoleLease }) => kind === "physical" || consoleLease !== undefined);
  const nic = yield* chooseOne(
    nics,
    "no network interface found",
    promptForNumber("which interface gets the address?", nics, describeInterface),
  );
  if (nic.consoleLease === "added") return yield* removeLease(name, nic);
  if (nic.isInDocument === true && (yield* promptForDocumentInterface(nic)) === "dhcp")
    return yield* addLease(name, nic);
  const body = nic.isInDocument === true ? undefined : yield* promptForSettings(nic);
  const effect =
    body === undefined
      ? ["this will remove the address that was set here, and links kept by a reset"]
      : [
          `this will set ${describeStaticAddress(body)}`,
          "it replaces an address that was set here before, and links kept by a reset",
        ];
  yield* confirm(name, ...effect, ...(isInService ? [IN_SERVICE_WARNING] : []));
  const path = "/v1/network/address";
  const saved = yield* callApi(body === undefined ? { method: "DELETE", path } : { method: "PUT", path, body });
  if (!saved.ok) return describeFailedChange(saved, HOW_TO_CHECK);
  return [
    `the address is ${body === undefined ? "removed" : "saved"}`,
    ...saved.json.warnings.map((text) => `warning: ${text}`),
    HOW_TO_CHECK,
  ];
}

/** An address that was set before the document took the interface over would return without that link. */
function* promptForDocumentInterface({ name, consoleLease }: NetworkInterface): Dialogue<never, string> {
  const removal = "type remove to remove an address that was set here before";
  if (consoleLease === undefined) {
    const refusal = formatErrorOnOneLine(interfaceInDocumentError(name));
    return yield* promptForField(removal, (text) => (text === "remove" ? undefined : refusal), refusal);
  }
  const head = [`the node's document gives ${name} a static address`, removal];
  const findProblem: FieldCheck = (text) => (text === "dhcp" || text === "remove" ? undefined : head.join("; "));
  return yield* promptForField("if the router was replaced, type dhcp to add a DHCP lease", findProblem, ...head);
}

function* addLease(name: string, nic: NetworkInterface): ApiDialogue {
  yield* confirm(
    name,
    `this will add a DHCP lease on ${nic.name}, and use its gateway and DNS servers`,
    "k0s keeps its address; the lease stays until a document changes links",
  );
  const added = yield* callApi({ method: "PUT", path: LEASE_PATH, body: { interface: nic.name } });
  if (!added.ok) return describeFailedChange(added, HOW_TO_CHECK);
  const { address, warnings } = added.json;
  return [
    address === undefined
      ? HOW_TO_CHECK
      : `the node has the lease ${address}; on your computer, run: cctl trust ${address}`,
    ...warnings.map((text) => `warning: ${text}`),
    `then change links in the document: see ${ROUTER_REPLACED_PAGE}`,
  ];
}

function* removeLease(name: string, nic: NetworkInterface): ApiDialogue {
  const state = `${nic.name} has a DHCP lease from the console; its addresses are ${describeAddresses(nic)}`;
  yield* promptForField("type remove to remove the lease", (text) => (text === "remove" ? undefined : state), state);
  yield* confirm(name, "this will remove the DHCP lease, and return to the document's gateway and DNS servers");
  const removed = yield* callApi({ method: "DELETE", path: LEASE_PATH });
  return removed.ok ? ["the lease is removed", HOW_TO_CHECK] : describeFailedChange(removed, HOW_TO_CHECK);
}

/** Returns undefined if the operator wants no static address. */
function* promptForSettings(nic: NetworkInterface): Dialogue<never, StaticAddressBody | undefined> {
  const typed = yield* promptForField(
    "address, such as 192.0.2.10/24, or dhcp to remove it",
    (text) => (text === "dhcp" ? undefined : findAddressProblem(normalizeAddress(text))),
    describeInterface(nic),
  );
  if (typed === "dhcp") return undefined;
  const address = normalizeAddress(typed);
  const gateway = yield* promptForOptionalField("gateway", (text) => findGatewayProblem(text, address));
  const dns = yield* promptForOptionalField("DNS servers", (text) => findDnsProblem(splitList(text)));
  const vlan = yield* promptForOptionalField("VLAN ID", findVlanProblem);
  return {
    interface: nic.name,
    address,
    ...(gateway !== undefined && { gateway }),
    ...(dns !== undefined && { dnsServers: splitList(dns) }),
    ...(vlan !== undefined && { vlan: Number(vlan) }),
  };
}

type FieldCheck = (text: string) => string | undefined;

/** An empty line is no reply, because a terminal that sends CR LF adds one after every line. */
function* promptForField(label: string, findProblem: FieldCheck, ...head: Lines): Dialogue<never, string> {
  for (let above = head; ;) {
    const text = typedText(yield* prompt({ lines: [...above, `${label} (q to go back):`] })).toLowerCase();
    if (text === "") continue;
    const problem = findProblem(text);
    if (problem === undefined) return text;
    // These characters are what other layouts produce with their keys for the slash, the dash, the colon and the digits.
    above = /[^a-z\d.:/, ]|^\/$/.test(text) ? [problem, KEYBOARD_HINT] : [problem];
  }
}

function* promptForOptionalField(label: string, findProblem: FieldCheck): Dialogue<never, string | undefined> {
  const reply = yield* promptForField(`${label}, or - for none`, (text) =>
    isNone(text) ? undefined : findProblem(text),
  );
  return isNone(reply) ? undefined : reply;
}

const isNone = (text: string): boolean => text === "-" || text === "none";

const splitList = (text: string): string[] => text.match(/[^ ,]+/g) ?? [text];
