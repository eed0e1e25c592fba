/** The schema of the UPS client, which is upsmon from Network UPS Tools (NUT). */
import * as z from "zod";
import { hostValidationMessages } from "../messages/host.ts";
import { checkedStringSchema, hostnameOrIpSchema, integerRangeSchema, secretSourceSchema } from "./fields.ts";

/** upsmon sends the password without quotes, and the server splits its input at these characters. */
export const isNutWord = (text: string): boolean => /^[!-~]{1,128}$/.test(text) && !/["#=\\]/.test(text);
export const NUT_WORD_RULE = 'up to 128 printable ASCII characters, without spaces and " # = \\';

const isName = (text: string): boolean => /^[\w.-]{1,64}$/.test(text);
const NAME_RULE = "up to 64 letters, digits, dots, _ and -";

export const upsSchema = z
  .strictObject({
    server: hostnameOrIpSchema.meta({
      class: "host",
      description: "NUT server to which the UPS is attached, such as a NAS.",
      rule: "a DNS name or an IP address",
      examples: ["192.0.2.5"],
    }),
    port: integerRangeSchema(1, 65535)
      .default(3493)
      .meta({ class: "host", description: "TCP port of the NUT server.", examples: [3494] }),
    name: checkedStringSchema((value) => (isName(value) ? undefined : hostValidationMessages.upsName(value)))
      .default("ups")
      .meta({
        class: "host",
        description: "Name of the UPS on the server, as `upsc -l` lists it.",
        rule: NAME_RULE,
        examples: ["qnapups"],
      }),
    user: checkedStringSchema((value) => (isName(value) ? undefined : hostValidationMessages.nutWord(NAME_RULE))).meta({
      class: "host",
      description: "User in the server's upsd.users, with the role upsmon secondary.",
      rule: `${NAME_RULE}; requires exactly one of password and passwordFrom`,
      examples: ["monuser"],
    }),
    password: checkedStringSchema((value) =>
      isNutWord(value.trim()) ? undefined : hostValidationMessages.nutWord(NUT_WORD_RULE),
    )
      .optional()
      .meta({
        class: "host",
        hidden: "always",
        normal: (value?: string) => value?.trim(),
        description: "Password for the user. It crosses the network unencrypted.",
        rule: NUT_WORD_RULE,
        examples: ["from-your-admin"],
      }),
    passwordFrom: secretSourceSchema("the password for the NUT server", "host"),
  })
  .optional()
  .meta({
    description: "A UPS to monitor. The node shuts down cleanly when the UPS is on battery and the battery is low.",
    examples: [{ server: "192.0.2.5", user: "monuser", password: "from-your-admin" }],
  });
