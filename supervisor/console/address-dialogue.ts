/** The dialogue for `e`, which gives one network interface a static address, or removes that address. */
import type { NetworkInterface, StaticAddressBody } from "../../api/network.ts";
import { describeInterface, describeStaticAddress } from "../../api/messages/network.ts";
import { formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import {
  findAddressProblem,
  findDnsProblem,
  findGatewayProblem,
  findVlanProblem,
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

const HOW_TO_CHECK = "press n on the status screen to check the network";
const IN_SERVICE_WARNING = "warning: this node is in service; k0s may stop working if its address changes";

export function* startAddressDialogue(name: string, isInService: boolean): ApiDialogue {
  const network = yield* queryApi({ method: "GET", path: "/v1/network" }, "reading the network interfaces");
  const nics = network.interfaces.filter(({ kind }) => kind === "physical");
  const nic = yield* chooseOne(
    nics,
    "no network interface found",
    promptForNumber("which interface gets the static address?", nics, describeInterface),
  );
  const body = yield* nic.isInDocument === true ? promptForRemoval(nic) : promptForSettings(nic);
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
function* promptForRemoval({ name }: NetworkInterface): Dialogue<never, undefined> {
  const refusal = formatErrorOnOneLine(interfaceInDocumentError(name));
  const label = "type dhcp to remove an address that was set here before";
  yield* promptForField(label, (text) => (text === "dhcp" ? undefined : refusal), refusal);
  return undefined;
}

/** Returns undefined if the operator wants no static address. */
function* promptForSettings(nic: NetworkInterface): Dialogue<never, StaticAddressBody | undefined> {
  const address = yield* promptForField(
    "address, such as 192.0.2.10/24, or dhcp to remove it",
    (text) => (text === "dhcp" ? undefined : findAddressProblem(text)),
    describeInterface(nic),
  );
  if (address === "dhcp") return undefined;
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
    above = [problem];
  }
}

function* promptForOptionalField(label: string, findProblem: FieldCheck): Dialogue<never, string | undefined> {
  const reply = yield* promptForField(`${label}, or - for none`, (text) =>
    text === "-" ? undefined : findProblem(text),
  );
  return reply === "-" ? undefined : reply;
}

const splitList = (text: string): string[] => text.match(/[^ ,]+/g) ?? [text];
