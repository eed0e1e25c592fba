/**
 * Loads Node.js built-in modules on first use. Each takes milliseconds to load because it pulls in the stream modules,
 * and most documents can be validated without them.
 */
import type * as crypto from "node:crypto";
import type * as net from "node:net";
import type * as zlib from "node:zlib";

export const loadCryptoModule = () => require("node:crypto") as typeof crypto;
export const loadNetModule = () => require("node:net") as typeof net;
export const loadNodeZlib = () => require("node:zlib") as typeof zlib;
