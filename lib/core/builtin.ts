/**
 * A module of the runtime, loaded when it is first used. These take milliseconds each, as they bring the streams along, and most
 * documents are checked without them.
 */
import type * as crypto from "node:crypto";
import type * as net from "node:net";
import type * as zlib from "node:zlib";

export const nodeCrypto = () => require("node:crypto") as typeof crypto;
export const nodeNet = () => require("node:net") as typeof net;
export const nodeZlib = () => require("node:zlib") as typeof zlib;
